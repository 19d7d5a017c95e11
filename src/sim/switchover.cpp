// SPDX-License-Identifier: PostgreSQL
//
// A switchover to a named member during a bulk write, without a fault: that member wins, or the primary stays (L10).
#include "world.hpp"

namespace pg_ha::sim {

// The transaction never commits, so it needs no lease. It writes as fast as all sessions together.
void Postgres::write_in_bulk(Time until) {
    if (!writable() || is_idle || world().now() >= until)
        return;
    const Options &options = world().options;
    constexpr int records_per_commit = 8;
    inserted_ += options.record_bytes * static_cast<std::uint64_t>(options.sessions) / records_per_commit / 2 + 1;
    wal.lsn = inserted_;
    world().wal.add_record(wal);
    pump_all();
    world().on(host_, Lane::backend, world().random.exponential(options.think / records_per_commit),
               [this, until] { write_in_bulk(until); });
}

// The cluster is whole. Returns false if it is not whole again afterwards.
bool World::check_switchover() {
    Random chance(options.seed ^ 0xC0AC29B7C97C50DDULL); // of its own: other draws of the seed stay what they were
    Host &primary = *acting_primary();
    Host &named = host(static_cast<int>(chance.below(options.hosts)));
    if (!chance.chance(0.5) || !primary.driver()->obstacle(Switchover{named.id()}).empty())
        return true;
    save_takes = 0;
    const Time deadline = now() + 3 * second + 3 * options.lease;
    primary.postgres.write_in_bulk(deadline);
    named.postgres.flush_delay = chance.below(options.heartbeat / 2);
    run_until(now() + chance.below(options.heartbeat));
    const std::uint64_t elections = checkers.statistics.elections;
    trace(primary, "an operator orders it to switch over to " + named.name + " during a bulk write");
    primary.handle(Switchover{named.id()});
    // A busy host runs its node worker late.
    if (chance.chance(0.5))
        after(chance.below(8 * (options.delay + options.jitter + options.far)),
              [&named, pause = chance.below(options.lease / 3)] { named.pause_worker(pause); });

    const auto winner = [this]() -> const Host * {
        for (const std::unique_ptr<Host> &h : hosts_)
            if (h->role_seen == Role::promoting || h->role_seen == Role::primary)
                return h.get();
        return nullptr;
    };
    while (!stopped() && checkers.statistics.elections == elections && now() < deadline)
        dispatch(scheduler.pop());
    named.postgres.flush_delay = 0;
    if (const Host *elected = winner(); elected != &named && elected != &primary)
        violation(Outcome::stuck, "L10: " + (elected != nullptr ? elected->name : "no member") +
                                      " is elected in a switchover to " + named.name);
    return !stopped() && settles_within(leases_until_whole * options.lease, true);
}

} // namespace pg_ha::sim
