// SPDX-License-Identifier: PostgreSQL
#include "probes/requirements.hpp"
#include "probes/schema_comparison.hpp"

#include "os/strings.hpp"

#include <gtest/gtest.h>

#include <cstring>
#include <memory>

namespace pg_ha {
namespace {

constexpr const char *library_line = "l$libdir/hstore";

// The result of a host's trial of one library. Its outcome is 0 if the library loads.
struct TryingMember {
    void try_library() {
        const auto report = std::make_unique<SchemaReport>();
        report->started_ns = ++now;
        if (outcome == outcome_passed) {
            report->passed[report->pass_count++] = key_of(library_line);
        } else {
            report->failures[report->failure_count++] = {{key_of(library_line), outcome},
                                                         {static_cast<std::uint8_t>(defect), "fails"}};
        }
        comparison.take_report(*report);
    }
    Outside word() const {
        Outside own;
        comparison.tell(own, standby);
        return own;
    }
    void hear(const Outside &other) {
        if (standby)
            comparison.hear_primary(other, ++now);
        else
            comparison.hear_standbys({other}, ++now);
    }
    std::vector<Defect> defects() const {
        std::vector<Defect> found;
        for (const Finding &finding : comparison.findings(standby))
            found.push_back(finding.defect);
        return found;
    }

    bool standby = true;
    std::uint32_t outcome = outcome_passed;
    Defect defect = Defect::missing_extension;
    SchemaComparison comparison{};
    std::uint64_t now = 0;
};

void settle_trials(TryingMember &primary, TryingMember &standby) {
    for (int round = 0; round < 3; round++) {
        primary.hear(standby.word());
        primary.try_library();
        standby.hear(primary.word());
        standby.try_library();
    }
}

TEST(SchemaComparison, BlamesOnlyTheMemberThatDoesWorse) {
    const std::vector<Defect> none, missing{Defect::missing_extension}, fails{Defect::schema_fails};
    const struct {
        std::uint32_t of_primary, of_standby;
        std::vector<Defect> primary_has, standby_has;
    } cases[] = {
        {0, 0, none, none},
        {0, 7, none, missing},
        {7, 7, none, none},
        {7, 8, none, missing},
        {7, 0, fails, none},
        {0, outcome_unfinished, none, missing},
        {outcome_unfinished, 7, none, missing},
        {7, outcome_unfinished, none, none},
    };
    for (const auto &expected : cases) {
        TryingMember primary{.standby = false, .outcome = expected.of_primary}, standby{.outcome = expected.of_standby};
        settle_trials(primary, standby);
        EXPECT_EQ(primary.defects(), expected.primary_has) << expected.of_primary << " " << expected.of_standby;
        EXPECT_EQ(standby.defects(), expected.standby_has) << expected.of_primary << " " << expected.of_standby;
    }
}

TEST(SchemaComparison, AChangeOnAllHostsIsNoDefectWhicheverMemberSeesItFirst) {
    TryingMember primary{.standby = false}, standby;
    settle_trials(primary, standby);
    EXPECT_TRUE(standby.word().schema->empty());
    for (const bool standby_is_first : {true, false})
        for (const std::uint32_t outcome : {7U, outcome_passed}) {
            primary.outcome = standby.outcome = outcome;
            (standby_is_first ? standby : primary).try_library();
            primary.hear(standby.word());
            standby.hear(primary.word());
            EXPECT_TRUE(primary.defects().empty() && standby.defects().empty());
            settle_trials(primary, standby);
        }
}

TEST(SchemaComparison, ADefectOutlastsThePrimaryUntilItsSuccessorSharesTheFailure) {
    TryingMember primary{.standby = false}, standby{.outcome = 7}, successor{.standby = false, .outcome = 7};
    settle_trials(primary, standby);
    for (const Outside &word : {Outside{}, successor.word()}) {
        standby.hear(word);
        standby.try_library();
        EXPECT_EQ(standby.defects().size(), 1U);
    }
    settle_trials(successor, standby);
    EXPECT_TRUE(standby.defects().empty());
}

TEST(SchemaComparison, ADefectEndsWhenThePrimaryHasDroppedTheObject) {
    TryingMember primary{.standby = false}, standby{.outcome = 7};
    settle_trials(primary, standby);
    for (const std::uint64_t seconds : {1, 10}) {
        const auto empty = std::make_unique<SchemaReport>();
        empty->started_ns = seconds * 1'000'000'000;
        primary.comparison.take_report(*empty);
        standby.hear(primary.word());
        standby.try_library();
        EXPECT_EQ(standby.defects().empty(), seconds == 10) << "a scan of the primary may be due";
    }
}

TEST(SchemaComparison, AStandbyIsUncheckedUntilEachFailureHasAnAnswer) {
    TryingMember primary{.standby = false}, passing, failing{.outcome = 7};
    EXPECT_FALSE(passing.comparison.has_compared(0));
    passing.try_library();
    EXPECT_TRUE(passing.comparison.has_compared(0)) << "it needs no primary";
    failing.try_library();
    EXPECT_FALSE(failing.comparison.has_compared(0));
    EXPECT_TRUE(failing.comparison.has_compared(bit_of(failing.defect)));
    settle_trials(primary, failing);
    EXPECT_TRUE(failing.comparison.has_compared(0));
}

TEST(SchemaComparison, WithoutAPrimaryAnotherSortOrderIsADefectUnlessAllVotersHaveIt) {
    TryingMember standby{.outcome = 7, .defect = Defect::collation_differs}, same = standby, passing;
    for (TryingMember *member : {&standby, &same, &passing})
        member->try_library();
    for (const Outside &third : {passing.word(), Outside{}}) {
        standby.comparison.hear_voters(std::vector{same.word(), third});
        EXPECT_EQ(standby.defects(), std::vector{Defect::collation_differs});
    }
    standby.comparison.hear_voters(std::vector{same.word(), same.word()});
    EXPECT_TRUE(standby.defects().empty());
}

TEST(SchemaComparison, ARestartKeepsOnlyTheSortOrderThatTheLastPrimaryHad) {
    const auto differs_after_restart = [](TryingMember &before, std::uint32_t outcome) {
        before.comparison.update_agreed(before.standby);
        TryingMember after{.outcome = outcome, .defect = Defect::collation_differs};
        after.comparison.recall_agreed(before.comparison.agreed());
        after.comparison.hear_voters(std::vector{Outside{}});
        after.try_library();
        after.comparison.update_agreed(true);
        return !after.defects().empty();
    };
    TryingMember standby{.outcome = 7, .defect = Defect::collation_differs}, primary = standby;
    primary.standby = false;
    settle_trials(primary, standby);
    for (TryingMember *member : {&primary, &standby}) {
        EXPECT_FALSE(differs_after_restart(*member, 7));
        EXPECT_TRUE(differs_after_restart(*member, 8));
    }
    primary.outcome = outcome_passed;
    settle_trials(primary, standby);
    EXPECT_TRUE(differs_after_restart(standby, 7));
    EXPECT_TRUE(differs_after_restart(primary, 7));
}

TEST(SchemaComparison, OnlyAStandbyThatLacksSoftwareRequestsPeriodicTrials) {
    constexpr std::uint64_t minute_ns = 60'000'000'000;
    for (const Defect defect : {Defect::missing_extension, Defect::schema_fails}) {
        TryingMember primary{.standby = false}, standby{.outcome = 7, .defect = defect};
        settle_trials(primary, standby);
        EXPECT_LT(standby.comparison.trial_wanted_ns(true, standby.now + 1, 0), standby.now);
        EXPECT_LT(standby.comparison.trial_wanted_ns(true, minute_ns, bit_of(defect)), standby.now);
        EXPECT_EQ(standby.comparison.trial_wanted_ns(true, minute_ns, 0) > standby.now, defect != Defect::schema_fails);
    }
}

TEST(SchemaComparison, ATrialThatIsCutShortIsADefectUntilOneIsWhole) {
    TryingMember member;
    const auto report = std::make_unique<SchemaReport>();
    report->is_cut_short = true;
    member.comparison.take_report(*report);
    EXPECT_EQ(member.defects(), std::vector{Defect::not_checked});
    member.try_library();
    EXPECT_TRUE(member.defects().empty());
}

TEST(Requirements, WhatAnyRoleCanAddComesLast) {
    const std::vector<std::string> lines = {"ac", "cde", "ex", "i", "lx", "lx\tf", "lx2", "px", "tx", "dx", "sx"};
    const Requirements ordered(lines.rbegin(), lines.rend());
    EXPECT_EQ(std::vector<std::string>(ordered.begin(), ordered.end()), lines);
}

TEST(Requirements, AListHasWholeLinesAndStaysWithinItsSize) {
    std::array<char, 11> list{};
    std::size_t length = 0;
    for (const char *line : {"eab", "lab", "eab2", "i"})
        length = append_line(list, length, line);
    EXPECT_EQ(os::lines_of(list.data()), (std::vector<std::string>{"eab", "lab", "i"}));
    EXPECT_EQ(os::split("\ta\t", '\t'), (std::vector<std::string>{"", "a", ""}));
}

} // namespace
} // namespace pg_ha
