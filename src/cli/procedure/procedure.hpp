// SPDX-License-Identifier: PostgreSQL
//
// Runs a list of steps on several hosts. The dry run, the progress, resuming and --json follow from that list.
//
// It must never begin a step before the journal has that step's stage, or pass the point of no return unless all
// remaining steps have just passed their checks.
#pragma once

#include "cli/output/json.hpp"

#include <functional>
#include <string>
#include <vector>

namespace pg_ha::cli {

// A position in a procedure, as its journal stores it. Stages rise, and 0 means that nothing has begun.
using Stage = unsigned;

struct ProcedureStep {
    // It is called for one host after the other, and throws Failure.
    using Work = std::function<void(const std::string &host)>;

    std::string name; // for programs: "start_primary"
    std::string text; // for people, in the imperative
    std::vector<std::string> hosts;

    // The stages during and after the step. Neighbors with the same two stages are repeated together.
    Stage begun = 0;
    Stage done = 0;

    // Proves that the action will work, and changes nothing. It runs before the first action, and again before the
    // point of no return, when it can examine what the earlier steps have made.
    Work check{};

    // It must be repeatable from wherever it was interrupted.
    Work action{};

    // Reverts any part of the action. The first step without one is the point of no return.
    Work undo{};
};

struct ProcedureOptions {
    bool dry_run = false;

    // Standard output gets one JSON object, also after a failure, and all other output goes to standard error.
    bool json = false;
};

class Procedure {
public:
    // `noun` is for messages: "restore".
    explicit Procedure(std::string noun) : noun_(std::move(noun)) {}
    virtual ~Procedure() = default;
    Procedure(const Procedure &) = delete;
    Procedure &operator=(const Procedure &) = delete;
    Procedure(Procedure &&) = delete;
    Procedure &operator=(Procedure &&) = delete;

    // Takes the steps that are not done. If an action fails before the point of no return, the begun steps are undone.
    // After a failed check or an interruption, their work stays for the next run. Throws Failure.
    void run(const ProcedureOptions &options);

protected:
    using Step = ProcedureStep;

    // Locks and reads the journal, and returns all steps, including those that are done.
    virtual std::vector<Step> open() = 0;

    // Finds out what the remaining steps need. It may return to an earlier stage whose result is out of date.
    virtual void prepare() = 0;

    [[nodiscard]] virtual Stage stage() const = 0;

    // The stage is durable on return.
    virtual void reach(Stage stage) = 0;

    // Prints the goal and the consequences, after the checks.
    virtual void announce() const = 0;

    // Throws Failure unless the user agrees, or has agreed in an earlier run.
    virtual void confirm() const = 0;

    // Prints the result, and what the user has to do next.
    virtual void report() const = 0;

    // The procedure's own keys for --json, as far as they are known.
    [[nodiscard]] virtual Json details() const = 0;

    // Prints each text once.
    void warn(const std::string &text);

private:
    [[nodiscard]] bool is_done(const Step &step) const { return stage() >= step.done; }
    [[nodiscard]] std::size_t point_of_no_return() const;
    [[nodiscard]] bool is_irreversible() const;
    [[nodiscard]] std::string state_hint() const;
    [[nodiscard]] Json summary(const char *outcome) const;

    void check_remaining() const;
    void show_plan() const;
    void take(std::size_t index);
    void undo_through(std::size_t last);
    const char *run_steps(bool dry_run);
    const char *run_or_explain(bool dry_run);

    std::string noun_;
    std::vector<Step> steps_;
    std::vector<double> seconds_; // of each step that this run has completed; otherwise 0
    std::vector<std::string> warnings_;
};

} // namespace pg_ha::cli
