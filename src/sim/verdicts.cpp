// SPDX-License-Identifier: PostgreSQL
//
// Verdicts must not prolong an outage. Members have false and lasting verdicts when a real fault occurs (L11), or a
// disk that has stuttered begins to hang (L12).
#include "world.hpp"

#include <algorithm>

namespace pg_ha::sim {

namespace {

// What docs/health.md promises of each defect that a probe can find.
struct FalseVerdict {
    Defect defect;
    bool serves_as_primary;
    bool can_be_elected;
};

constexpr std::array<FalseVerdict, 8> false_verdicts = {{
    {Defect::postmaster_hangs, false, false},
    {Defect::disk_hangs, false, false},
    {Defect::write_failed, false, true},
    {Defect::logins_fail, false, true},
    {Defect::disk_full, true, true},
    {Defect::data_damaged, false, false},
    {Defect::missing_extension, true, true},
    {Defect::refuses_members, true, true},
}};

// The defaults of pg_ha.unfit_primary_timeout and pg_ha.wal_stall_timeout, on the slowest clock.
constexpr Time unfit_primary_stays = 5 * second;

constexpr Time stutter = 4 * second;

} // namespace

// Runs until a server other than `failed` acknowledges a new commit. Returns false if none does in time.
bool World::writes_resume(const Host *failed, Time limit) {
    const Time since = now() + options.lease;
    for (const Time end = now() + limit; !stopped() && now() < end;) {
        run_until(now() + options.heartbeat);
        const Host *primary = acting_primary();
        if (primary != nullptr && primary != failed && primary->postgres.last_acknowledged > since)
            return true;
    }
    if (tracing() && !stopped())
        trace_hosts();
    return stopped();
}

void World::check_false_verdicts(Random &chance) {
    Host &primary = *acting_primary();
    const Configuration configuration = primary.driver()->durable().configuration;
    std::vector<Host *> standbys;
    std::vector<const Host *> serving, harmful;
    bool one_can_be_elected = false;
    for (const std::unique_ptr<Host> &h : hosts_) {
        if (h->witness() || !configuration.is_voter(h->id()))
            continue;
        const FalseVerdict &drawn = false_verdicts.at(static_cast<std::size_t>(chance.below(false_verdicts.size())));
        const bool is_judged = chance.chance(0.8);
        if (is_judged) {
            const bool harms = drawn.defect == Defect::data_damaged;
            const Defect defect = harms && options.seed % 2 == 0 ? Defect::collation_differs : drawn.defect;
            h->postgres.probed.findings = {{defect, "has a false verdict"}};
            trace(*h, "has the false verdict " + defect_codes({.defects = bit_of(defect)}));
            if (harms && h.get() != &primary)
                harmful.push_back(h.get());
        }
        if (h.get() == &primary)
            continue;
        standbys.push_back(h.get());
        if (h->settings().priority == 0)
            continue;
        one_can_be_elected = one_can_be_elected || !is_judged || drawn.can_be_elected;
        if (!is_judged || drawn.serves_as_primary)
            serving.push_back(h.get());
    }
    run_until(now() + 3 * options.heartbeat);
    if (stopped())
        return;

    Host &standby = *standbys.at(static_cast<std::size_t>(chance.below(std::ssize(standbys))));
    const Host *failed = &primary;
    bool needs_operator = false;
    if (const double fault = chance.unit(); fault < 0.4) {
        network.cut(Plane::replication, primary.index, standby.index); // so that it lacks the last commits
        run_until(now() + options.heartbeat);
        trace(primary, "dies");
        primary.power_off();
        needs_operator = !one_can_be_elected;
    } else if (fault < 0.8) {
        trace(primary, "serves no clients");
        primary.postgres.probed.findings = {{Defect::postmaster_hangs, "hangs"}};
        needs_operator = serving.empty();
    } else {
        trace(standby, "dies");
        if (chance.chance(0.5)) // the only verdict that changes how a primary treats its standbys
            primary.postgres.probed.findings = {{Defect::logins_fail, "has a false verdict"}};
        standby.power_off();
        failed = &standby;
    }
    primary.restarting = !primary.powered; // no operator starts it
    standby.restarting = !standby.powered;
    if (needs_operator && !harmful.empty()) {
        writes_resume(failed, unfit_primary_stays + 10 * options.lease);
        if (const Host *winner = acting_primary(); !stopped() && std::ranges::count(harmful, winner) > 0)
            return violation(Outcome::unsafe, "L11: " + winner->name + " is elected, although it harms data");
    }
    if (needs_operator)
        for (Host *overridden : standbys) {
            trace(*overridden, "an operator overrides its verdict");
            overridden->postgres.probed.ignored = ~DefectSet{0};
        }
    if (!writes_resume(failed, unfit_primary_stays + 20 * options.lease))
        stuck_unless_beyond_help("L11: false verdicts keep the cluster from writing");
    else if (const Host *winner = acting_primary(); !stopped() && !primary.powered && !serving.empty() &&
                                                    std::ranges::count(serving, winner) == 0 &&
                                                    winner->settings().priority > 0)
        violation(Outcome::stuck, "L11: " + winner->name + " is elected, although another member serves more clients");
}

void World::check_hanging_disks(Random &chance) {
    const Host *primary = acting_primary();
    const auto for_standbys = [&](auto change) {
        for (const std::unique_ptr<Host> &h : hosts_)
            if (h.get() != primary && !h->witness()) {
                change(h->postgres);
                h->sample();
            }
    };
    const auto report_slow_flush = [&] {
        run_until(now() + stutter);
        for_standbys([](Postgres &standby) { standby.probed.flush_time = Duration{stutter}; });
        run_until(now() + options.heartbeat);
        for_standbys([](Postgres &standby) { standby.probed.flush_time = {}; });
    };
    enum Course : std::uint8_t { stutters_once, is_fast_again, reports_hang, courses };
    const auto course = static_cast<Course>(chance.below(courses));
    report_slow_flush();
    if (course != stutters_once)
        report_slow_flush();
    if (course == is_fast_again)
        run_until(now() + 10 * second);
    trace(host(primary->index), "the WAL disks of its standbys hang, in course " + std::to_string(course));
    slow_disks_until = INT64_MAX; // L2 has no room for the one slow flush
    for_standbys([course](Postgres &standby) {
        standby.flush_delay = 3600 * second;
        if (course == reports_hang)
            standby.probed.findings = {{Defect::disk_hangs, "cannot flush WAL"}};
    });
    if (!writes_resume(nullptr, options.time_for_steps() + stutter))
        violation(Outcome::stuck, "L12: commits wait for a hanging disk, because it was slow before");
}

// The cluster is whole. Returns false if this seed has neither check.
bool World::check_verdicts() {
    Random chance(options.seed ^ 0x9216D5D98979FB1BULL); // of its own: other draws of the seed stay what they were
    Host *primary = acting_primary();
    if (!chance.chance(0.4) || !options.synchronous || min_sync_standbys > 0 || options.promote >= options.lease ||
        !primary->driver()->status().failover_possible)
        return false;
    save_takes = 0;
    if (chance.chance(0.8) || primary->driver()->status().min_sync_standbys > 0) // commits then wait for hanging disks
        check_false_verdicts(chance);
    else
        check_hanging_disks(chance);
    return true;
}

} // namespace pg_ha::sim
