// SPDX-License-Identifier: PostgreSQL
//
// A failover goes to a member without a defect, even if that member lacks some WAL (L14). A stall that all members
// share causes no failover, and a stall that follows the primary causes one at most (L15).
#include "world.hpp"

#include <algorithm>

namespace pg_ha::sim {

namespace {

constexpr std::array minor_defects = {Defect::config_differs, Defect::cannot_archive, Defect::certificate_expired,
                                      Defect::schema_fails, Defect::would_not_start};

constexpr Time stall_lasts = 10 * second;

} // namespace

void World::check_defective_standbys(Random &chance) {
    Host &primary = *acting_primary();
    std::vector<const Host *> flawless;
    for (const std::unique_ptr<Host> &h : hosts_) {
        if (h.get() == &primary || h->witness() || !primary.driver()->durable().configuration.is_voter(h->id()))
            continue;
        const Defect defect = minor_defects.at(static_cast<std::size_t>(chance.below(minor_defects.size())));
        if (chance.chance(0.6))
            h->postgres.probed.findings = {{defect, "has a minor defect"}};
        else
            flawless.push_back(h.get());
    }
    run_until(now() + 2 * options.lease);
    for (const Host *standby : flawless)
        if (chance.chance(0.5))
            network.cut(Plane::replication, primary.index, standby->index); // so that it lacks the last commits
    run_until(now() + options.heartbeat);
    if (stopped())
        return;
    trace(primary, "dies");
    primary.power_off();
    primary.restarting = true; // no operator starts it
    if (!writes_resume(&primary, 12 * options.lease))
        return violation(Outcome::stuck, "L14: minor defects keep the cluster from writing");
    const Host *winner = acting_primary();
    if (stopped() || winner->postgres.probed.findings.empty() || winner->settings().priority == 0)
        return;
    for (const Host *better : flawless)
        if (better->settings().priority >= winner->settings().priority)
            violation(Outcome::stuck, "L14: " + winner->name + " is elected, but " + better->name + " has no defect");
}

void World::check_common_stall(Random &chance) {
    const bool is_shared = chance.chance(0.5);
    for (const std::unique_ptr<Host> &h : hosts_)
        h->postgres.probed.flush_unproven = is_shared;
    int failovers = 0;
    for (int stall = 0; stall < (is_shared ? 1 : 2); stall++) {
        Host &primary = *acting_primary();
        trace(primary, "stalls");
        primary.postgres.probed.findings = {{Defect::disk_hangs, "cannot flush WAL"}};
        run_until(now() + stall_lasts);
        primary.postgres.probed.findings.clear();
        if (!writes_resume(nullptr, 20 * options.lease))
            violation(Outcome::stuck, "L15: writes do not resume after a stall");
        if (stopped())
            return;
        failovers += acting_primary() != &primary;
    }
    if (failovers > (is_shared ? 0 : 1))
        violation(Outcome::stuck, "L15: a primary has resigned for a member that does no better");
}

// The cluster is whole. Returns false if this seed has neither check.
bool World::check_successors() {
    Random chance(options.seed ^ 0x2FFD72DBD01ADFB7ULL); // of its own: other draws of the seed stay what they were
    Host &primary = *acting_primary();
    if (!chance.chance(0.3) || !options.synchronous || min_sync_standbys > 0 || options.promote >= options.lease ||
        !options.relays_wal || !primary.driver()->status().failover_possible)
        return false;
    // Damaged WAL that a member has not read yet would be a second fault.
    if (std::ranges::any_of(hosts_, [](const auto &h) { return h->postgres.files.damaged_at.has_value(); }))
        return false;
    save_takes = 0;
    if (chance.chance(0.7))
        check_defective_standbys(chance);
    else
        check_common_stall(chance);
    return true;
}

} // namespace pg_ha::sim
