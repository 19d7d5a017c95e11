// SPDX-License-Identifier: PostgreSQL
#include "core/successor_order.hpp"
#include "core/resignation_backoff.hpp"

#include "schedule.hpp"

namespace {

Fitness verdict_with(const std::vector<Defect> &defects) {
    Probes probes;
    for (const Defect defect : defects)
        probes.findings.push_back({defect, ""});
    return assess({.probes = probes, .standby = true});
}

TEST(SuccessorOrder, FitnessComesBeforePriorityAndPriorityBeforeMinorDefects) {
    const std::vector<Successor> order = {
        {id(9), 200, verdict_with({Defect::config_differs})},
        {id(7), 100, verdict_with({Defect::wraparound_near, Defect::copy_running})},
        {id(8), 100, verdict_with({})},
        {id(6), 100, verdict_with({Defect::cannot_archive})},
        {id(5), 100, verdict_with({Defect::cannot_archive, Defect::would_not_start})},
        {id(4), 100, verdict_with({Defect::certificate_expired})},
        {id(11), 250, assess({.probes = {.schema_unchecked = true}, .standby = true})},
        {id(10), 260, verdict_with({Defect::lacks_slots})},
        {id(13), 270, assess({.probes = {.missing_slots = 2}, .standby = true})},
        {id(12), 300, verdict_with({Defect::disk_full})},
        {id(1), 600, verdict_with({Defect::disk_hangs})},
        {id(3), 500, verdict_with({Defect::collation_differs})},
        {id(2), 400, verdict_with({Defect::data_damaged})},
    };
    for (std::size_t one = 0; one < order.size(); one++)
        for (std::size_t other = 0; other < order.size(); other++)
            EXPECT_EQ(goes_before(order[one], order[other]), one < other) << one << " and " << other;
}

TEST(SuccessorOrder, AMemberThatIsFarBehindOrSlowIsNotWorthWaitingFor) {
    const Successor flawed = {id(1), 100, verdict_with({Defect::schema_fails}), position(1, relayed_bytes_max + 1)};
    Successor flawless = {id(2), 100, verdict_with({}), position(1, 2)};
    EXPECT_TRUE(is_worth_waiting_for(flawless, flawed));
    flawless.position = position(1, 1);
    EXPECT_FALSE(is_worth_waiting_for(flawless, flawed));
    flawless.position = flawed.position;
    flawless.fitness.promotion_time = seconds(60);
    EXPECT_FALSE(is_worth_waiting_for(flawless, flawed));
}

TEST(SuccessorOrder, TheMemberWithMoreSlotsIsWorthWaitingForWhateverElseItLacks) {
    const Fitness without_slot = assess({.probes = {.missing_slots = 1}, .standby = true});
    Successor preferred = {id(1), 101, without_slot, position(1, relayed_bytes_max + 1)};
    const Fitness flawed = verdict_with({Defect::schema_fails, Defect::config_differs});
    const Successor with_slot = {id(2), 100, flawed, position(1, 1)};
    EXPECT_TRUE(is_worth_waiting_for(with_slot, preferred));
    EXPECT_FALSE(is_worth_waiting_for(preferred, with_slot));
    preferred.fitness =
        assess({.probes = {.ignored = bit_of(Defect::lacks_slots), .missing_slots = 1}, .standby = true});
    EXPECT_FALSE(is_worth_waiting_for(with_slot, preferred));
}

TEST(SuccessorOrder, AnUncheckedMemberWaitsForACheckedOne) {
    const Fitness restarted = assess({.probes = {.schema_unchecked = true}, .standby = true});
    const Successor unchecked = {id(1), 100, restarted, position(1, 3)};
    EXPECT_TRUE(is_worth_waiting_for({id(2), 100, verdict_with({}), position(1, 2)}, unchecked));
    EXPECT_FALSE(is_worth_waiting_for({id(2), 200, restarted, position(1, 2)}, unchecked));
}

TEST(ResignationBackoff, ItBeginsWithAFailoverAndLastsWhileTheDefectRecurs) {
    const Fitness stalled = verdict_with({Defect::disk_hangs});
    const auto minute = [](int n) { return Instant{std::chrono::minutes(n)}; };
    ResignationBackoff backoff;
    backoff.observe(term(1), stalled, minute(1));
    backoff.observe(term(1), {}, minute(2));
    backoff.observe(term(2), stalled, minute(3));
    EXPECT_FALSE(backoff.applies_to(stalled, minute(3))) << "the first stall ended before the failover";

    backoff.observe(term(3), {}, minute(4));
    EXPECT_TRUE(backoff.applies_to(stalled, minute(63)));
    EXPECT_FALSE(backoff.applies_to(stalled, minute(64)));
    EXPECT_FALSE(backoff.applies_to(verdict_with({Defect::unreachable}), minute(5)));
    EXPECT_FALSE(backoff.applies_to(verdict_with({Defect::disk_hangs, Defect::write_failed}), minute(5)));
    EXPECT_EQ(backoff.extend(seconds(3)), seconds(60));

    backoff.observe(term(3), stalled, minute(50));
    backoff.observe(term(3), stalled, minute(51));
    EXPECT_TRUE(backoff.applies_to(stalled, minute(110)));
    backoff.observe(term(4), {}, minute(52));
    EXPECT_EQ(backoff.extend(seconds(3)), seconds(240));
}

} // namespace
