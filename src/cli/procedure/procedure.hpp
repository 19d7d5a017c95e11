// SPDX-License-Identifier: PostgreSQL
//
// Runs a list of steps on several hosts. The dry run, the progress, resuming and --json follow from that list.
//
// It must never begin a step before the journal has that step's stage, or pass the point of no return unless all
// remaining steps have just passed their checks.
#pragma once

#include "cli/output/json.hpp"

#include <functional>
#include <future>
#include <map>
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

    // Proves that the action will work on all hosts, and changes nothing. It runs before the first action, and again
    // before the point of no return, when it can examine what the earlier steps have made.
    std::function<void()> check{};

    // Both must be repeatable from wherever they were interrupted. The first runs once, before any host's action.
    std::function<void()> prelude{};
    Work action{};

    // Reverts any part of the action. The first step without one is the point of no return.
    Work undo{};

    // For a procedure that overrides undo_through(), in place of an undo.
    bool is_reversible = false;

    // The action runs for all hosts at once, each in a thread. A failure is reported when all of them have ended.
    bool is_parallel = false;
};

// For messages: "db1, db2".
std::string host_list(const std::vector<std::string> &hosts);

// Runs `work` for all hosts at once, and returns when all have ended. Each host's future has its exception.
[[nodiscard]] std::map<std::string, std::future<void>> on_all_hosts(const std::vector<std::string> &hosts,
                                                                    const ProcedureStep::Work &work);

struct ProcedureOptions {
    bool dry_run = false;

    // Standard output gets one JSON object, also after a failure, and all other output goes to standard error.
    bool json = false;

    // False for a procedure that is a part of another.
    bool shows_plan = true;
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

    // After a failure of step `last`, before the point of no return. By default, it calls each undo in reverse order.
    virtual void undo_through(std::size_t last);

    // For the hint of any failure: what state the cluster is in, and how to go on.
    [[nodiscard]] virtual std::string state_hint() const;

    // For --json after a failure. By default, that is so from the point of no return on.
    [[nodiscard]] virtual bool is_unfinished() const { return is_irreversible() && !is_done(steps_.back()); }

    // Prints each text once.
    void warn(const std::string &text);

private:
    [[nodiscard]] bool is_done(const Step &step) const { return stage() >= step.done; }
    [[nodiscard]] std::size_t point_of_no_return() const;
    [[nodiscard]] bool is_irreversible() const;
    [[nodiscard]] Json summary(const char *outcome) const;

    void check_remaining() const;
    void show_plan() const;
    void act(std::size_t index) const;
    void take(std::size_t index);
    const char *run_steps(const ProcedureOptions &options);
    const char *run_or_explain(const ProcedureOptions &options);

    std::string noun_;
    std::vector<Step> steps_;
    std::vector<double> seconds_; // of each step that this run has completed; otherwise 0
    std::vector<std::string> warnings_;
};

} // namespace pg_ha::cli
