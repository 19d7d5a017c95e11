// SPDX-License-Identifier: PostgreSQL
//
// The order in which a procedure checks, acts, stores its stage and undoes, with a failure at each place.
#include "cli/procedure/procedure.hpp"
#include "client/failure.hpp"
#include "os/process.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

// Its trace has "?a1" for the check of step a on host 1, "+a1" for the action, "-a1" for the undo, and each stage.
// "+b" is the prelude of step b.
class TracedProcedure : public Procedure {
public:
    explicit TracedProcedure(Stage stored = 0) : Procedure("test"), stage_(stored) {}

    // It fails, or is interrupted, when the trace ends with `failure`.
    Json run_until(const std::string &failure, bool dry_run = false) {
        failure_ = failure;
        testing::internal::CaptureStdout();
        bool has_thrown = false;
        try {
            run({.dry_run = dry_run, .json = true});
        } catch (const Failure &) {
            has_thrown = true;
        }
        Json result = Json::parse(testing::internal::GetCapturedStdout());
        EXPECT_EQ(has_thrown, !result.at("error").is_null());
        return result;
    }

    mutable std::string trace;
    bool is_interrupted = false;

private:
    void note(const std::string &event) const {
        trace += (trace.empty() ? "" : " ") + event;
        if (!trace.ends_with(failure_))
            return;
        if (is_interrupted)
            throw os::Stopped();
        throw Failure("failed at " + event);
    }
    Step::Work noting(const std::string &event) const {
        return [this, event](const std::string &host) { note(event + host); };
    }
    std::vector<Step> open() override {
        return {{"a", "", {"1"}, 1, 2, [this] { note("?a1"); }, {}, noting("+a"), noting("-a")},
                {"b", "", {"1", "2"}, 2, 3, {}, [this] { note("+b"); }, noting("+b"), noting("-b")},
                {"c", "", {"1"}, 4, 5, {}, {}, noting("+c")},
                {"d", "", {"2"}, 4, 5, [this] { note("?d2"); }, {}, noting("+d")}};
    }
    void prepare() override {}
    Stage stage() const override { return stage_; }
    void reach(Stage stage) override { note(std::to_string(stage_ = stage)); }
    void announce() const override {}
    void confirm() const override { note("confirm"); }
    void report() const override {}
    Json details() const override { return {{"stage", stage_}}; }

    Stage stage_;
    std::string failure_;
};

TEST(Procedure, ContinuesFromEachStage) {
    const std::vector<std::string> traces = {"?a1 ?d2 confirm 1 +a1 2 +b +b1 +b2 3 ?d2 4 +c1 +d2 5",
                                             "?a1 ?d2 confirm +a1 2 +b +b1 +b2 3 ?d2 4 +c1 +d2 5",
                                             "?d2 confirm +b +b1 +b2 3 ?d2 4 +c1 +d2 5",
                                             "?d2 confirm ?d2 4 +c1 +d2 5",
                                             "confirm +c1 +d2 5",
                                             ""};
    for (Stage stage = 0; stage < traces.size(); stage++) {
        TracedProcedure procedure(stage);
        EXPECT_EQ(procedure.run_until("never").at("outcome"), stage == 5 ? "done_earlier" : "done");
        EXPECT_EQ(procedure.trace, traces[stage]);
    }
}

TEST(Procedure, ADryRunOnlyChecksAndListsTheSteps) {
    TracedProcedure procedure(2);
    const Json steps = procedure.run_until("never", true).at("steps");
    EXPECT_EQ(procedure.trace, "?d2");
    EXPECT_EQ(steps.at(0).at("done"), true);
    EXPECT_EQ(steps.at(1).dump(), R"({"name":"b","hosts":["1","2"],"reversible":true,"done":false,"seconds":0.0})");
    EXPECT_EQ(steps.at(2).at("reversible"), false);
}

TEST(Procedure, AFailedActionUndoesTheStepsOfEarlierRunsToo) {
    TracedProcedure procedure(2);
    EXPECT_EQ(procedure.run_until("+b2").at("outcome"), "refused");
    EXPECT_EQ(procedure.trace, "?d2 confirm +b +b1 +b2 -b2 -b1 1 -a1");
}

TEST(Procedure, AFailedCheckOrAnInterruptionKeepsTheWork) {
    TracedProcedure checked(2);
    EXPECT_EQ(checked.run_until("3 ?d2").at("outcome"), "refused");
    EXPECT_EQ(checked.trace, "?d2 confirm +b +b1 +b2 3 ?d2");
    TracedProcedure interrupted(2);
    interrupted.is_interrupted = true;
    EXPECT_EQ(interrupted.run_until("+b1").at("error"), "interrupted");
    EXPECT_EQ(interrupted.trace, "?d2 confirm +b +b1");
}

TEST(Procedure, NothingIsUndoneAfterThePointOfNoReturn) {
    TracedProcedure procedure(3);
    EXPECT_EQ(procedure.run_until("+d2").at("outcome"), "unfinished");
    EXPECT_EQ(procedure.trace, "?d2 confirm ?d2 4 +c1 +d2");
}

} // namespace
} // namespace pg_ha::cli
