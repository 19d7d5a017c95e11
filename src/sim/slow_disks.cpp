// SPDX-License-Identifier: PostgreSQL
//
// Slow disks: saves during which the worker keeps running, and the check that a cluster whose flushes all take up to
// 2 s keeps its primary, and replaces it after a crash (L9).
#include "world.hpp"

#include <utility>

namespace pg_ha::sim {

namespace {

// As a walreceiver needs them for a new segment, and a promotion for its files.
constexpr int flushes_of_new_segment = 6;
constexpr int flushes_of_promotion = 12;

} // namespace

// Shorter saves than a heartbeat interval are those that block.
std::optional<bool> Disk::start(Job job) {
    step_is_over();
    World &world = host_.world;
    const Options &options = world.options;
    Time takes = flushes_per_save * world.slow_flush;
    if (world.faults_on && options.slow_flush > 0 && world.random.chance(0.3))
        takes = world.random.between(2 * options.heartbeat, 4 * options.lease);
    if (takes < 2 * options.heartbeat || host_.doomed())
        return job();
    world.trace(host_, "state file: the save takes " + std::to_string(takes / millisecond) + " ms");
    world.slow_disks_until = world.now() + 250 * second;
    job_ = std::move(job);
    before_job_ = facts_now();
    world.on(host_, Lane::worker, takes, [this, number = ++jobs_] {
        if (number == jobs_)
            host_.finish_save();
    });
    return std::nullopt;
}

bool Disk::run_job() {
    jobs_++;
    job_has_ended_ = true;
    return std::exchange(job_, nullptr)();
}

Disk::Facts Disk::facts_now() const {
    const Postgres &postgres = host_.postgres;
    return {host_.world.now(), host_.world.wal.position(postgres.wal), postgres.archive_seen(),
            postgres.has_lost_wal() || postgres.rewinding()};
}

Disk::Facts Disk::facts_at_decision() const { return job_has_ended_ ? before_job_ : facts_now(); }

void Host::finish_save() {
    if (!driver_ || !driver_->is_waiting())
        return;
    in_step_ = true;
    driver_->disk_finished(disk.run_job());
    disk.step_is_over();
    in_step_ = false;
    after_step();
}

Time World::promotion_flushes() const { return flushes_of_promotion * slow_flush; }

// A walreceiver flushes what has arrived during its last flush, and now and then creates a segment.
Time Postgres::receiver_flush_time() {
    if (world().slow_flush == 0)
        return world().flush_time() + flush_delay;
    const Time now = world().now();
    if (receiver_flush_begins_ < now) {
        receiver_flush_begins_ = std::max(now, receiver_flush_ends_);
        const int flushes = world().random.chance(0.2) ? flushes_of_new_segment : 1;
        receiver_flush_ends_ = receiver_flush_begins_ + flushes * world().slow_flush;
    }
    return receiver_flush_ends_ - now;
}

// The cluster is whole.
void World::check_slow_disks() {
    Host *primary = acting_primary();
    const Configuration before = primary->driver()->durable().configuration;
    const BranchId branches = wal.count();
    const Time flush = slow_flush = options.slow_flush;
    slow_disks_until = INT64_MAX;
    save_takes = 0;
    trace(*primary, "each flush on each host takes " + std::to_string(flush / millisecond) + " ms from now on");
    const auto holds = [&](Time duration) {
        for (const Time end = now() + duration; !stopped() && now() < end;) {
            run_until(now() + options.heartbeat);
            if (wal.count() != branches || acting_primary() != primary)
                violation(Outcome::stuck, "L9: the primary loses its lease although the disks are only slow");
        }
        return !stopped();
    };
    // Each command makes all members write their state files.
    for (const bool paused : {true, false}) {
        primary->handle(SetPaused{paused});
        if (!holds(15 * flush + 2 * options.lease))
            return;
    }
    const Status status = primary->driver()->status();
    if (status.configuration.sync != before.sync)
        return violation(Outcome::stuck, "L9: the sync set changes although the disks are only slow");
    if (!status.failover_possible || options.promote >= options.lease || !options.synchronous)
        return;
    primary->kill_all();
    // Among many voters, a rival may depose the first winners before all have stored their votes.
    const int promotions = options.hosts > 5 ? 5 : 2;
    const Time limit = promotions * (promotion_flushes() + flushes_of_new_segment * flush) + 6 * options.lease;
    for (const Time end = now() + limit; !stopped() && !acting_primary() && now() < end;)
        run_until(now() + options.heartbeat); // a winner with priority 0 soon switches over
    if (!stopped() && !acting_primary())
        violation(Outcome::stuck, "L9: no primary on slow disks after " + std::to_string(limit / millisecond) + " ms");
}

} // namespace pg_ha::sim
