// SPDX-License-Identifier: PostgreSQL
//
// Gray failures: the node worker runs, but its server is slow, cannot be promoted or serves no clients. This file
// has the faults, the simulated server's part of a WAL relay, and the check of the status' prediction (L8).
#include "postgres_fake.hpp"
#include "faults.hpp"
#include "world.hpp"

#include <algorithm>

namespace pg_ha::sim {

// ---- faults --------------------------------------------------------------------------------------------

Gray Gray::draw(Random &random, Time lease) {
    Gray gray;
    gray.kind = static_cast<Kind>(random.between(1, static_cast<int>(Kind::promotion_hangs)));
    if (gray.kind == Kind::slow_replay)
        gray.backlog = random.magnitude(lease / 10, 30 * lease);
    return gray;
}

void Faults::strike_gray(Host &host) {
    if (host.witness())
        return;
    host.postgres.gray = Gray::draw(world_.random, world_.options.lease);
    host.postgres.gray.until = world_.now() + 3 * duration();
    world_.trace(host, "gray failure " + std::to_string(static_cast<int>(host.postgres.gray.kind)));
    if (Host *primary = world_.acting_primary(); primary && primary != &host && world_.random.chance(0.5))
        world_.after(world_.random.below(world_.options.lease), [this, primary] {
            if (world_.faults_on)
                power_off(*primary);
        });
}

bool Postgres::suffers(Gray::Kind kind) const { return gray.kind == kind && world().now() < gray.until; }

// No probe finds a promotion that will hang.
void Postgres::add_evidence(Sampled &sample) const {
    sample.probes = probed;
    sample.probes.flush_time = std::max(probed.flush_time, Duration{world().slow_flush});
    if (suffers(Gray::Kind::read_only))
        sample.probes.findings.push_back({Defect::write_failed, "has a read-only file system"});
    if (suffers(Gray::Kind::missing_extension) && in_recovery)
        sample.probes.findings.push_back({Defect::missing_extension, "lacks an extension"});
    if (suffers(Gray::Kind::slow_replay) && in_recovery)
        sample.replay.backlog = Duration{gray.backlog};
}

// A promotion first waits for the fault, and can be cancelled until then. True if it does not begin now.
bool Postgres::promotion_is_held(const Promote &order) {
    const bool hangs = suffers(Gray::Kind::promotion_hangs) || suffers(Gray::Kind::read_only);
    if (!in_recovery || !(hangs || suffers(Gray::Kind::slow_replay)))
        return false;
    held_ = order;
    held_until_ = world().now() + (hangs ? order.stall_timeout.count() : gray.backlog);
    world().on(host_, Lane::worker, 0, [this] { continue_held_promotion(); });
    return true;
}

void Postgres::continue_held_promotion() {
    if (!held_ || !server_alive_)
        return;
    if (const Time left = std::min(held_until_, gray.until) - world().now(); left > 0) {
        world().on(host_, Lane::worker, std::min(left, world().options.lease), [this] { continue_held_promotion(); });
        return;
    }
    const Promote order = *held_;
    held_.reset();
    if (suffers(Gray::Kind::promotion_hangs) || suffers(Gray::Kind::read_only))
        host_.handle(PromotionFailed{"it made no progress"});
    else
        begin_promotion(order);
}

// ---- WAL relay -----------------------------------------------------------------------------------------

// Simulated WAL has no bytes. Each relayed byte names the branch that it belongs to, modulo 256.
std::string Postgres::read_wal(Position from, std::size_t bytes) {
    const std::uint64_t readable = std::min(wal.lsn, files.damaged_at.value_or(wal.lsn));
    if (!world().options.relays_wal || world().wal.position(wal).timeline != from.timeline ||
        raw(from.lsn) + bytes > readable)
        return "";
    // NOLINTNEXTLINE(modernize-return-braced-init-list): braces would make a string of two characters
    return std::string(bytes, static_cast<char>(wal.branch));
}

void Postgres::append_wal(const WalChunk &chunk) {
    if (host_.doomed())
        return;
    replay_held_at.reset();
    const std::uint64_t from = raw(chunk.from.lsn);
    const std::uint64_t end = from + chunk.bytes.size();
    const bool last = end == raw(chunk.end);
    const BranchId branch = wal.branch;
    // Recovery would reject other WAL by its checksums.
    if (chunk.bytes.front() != static_cast<char>(branch))
        return;
    world().on(host_, Lane::server, world().flush_time(), [this, branch, from, end, last] {
        if (!follows() || receiver_.gate || held_ || wal.branch != branch || files.mark.branch != branch ||
            from > files.mark.lsn || files.damaged_at || has_lost_wal())
            return;
        last_relayed = end > wal.lsn ? world().now() : last_relayed;
        wal.lsn = inserted_ = std::max(wal.lsn, end);
        raise_watermark();
        world().checkers.statistics.relayed += last;
        if (last)
            read_local_wal();
        host_.post([at = world().wal.position({branch, end})](Host &) { return WalAppended{at}; });
    });
}

// ---- the prediction ------------------------------------------------------------------------------------

// The cluster is whole. Some standbys get a lasting gray failure that probes can find, and then the primary dies.
void World::check_prediction() {
    Random chance(options.seed ^ 0x452821E638D01377ULL); // of its own: other draws of the seed stay what they were
    Host *primary = acting_primary();
    const bool slow_promotions = options.promote >= options.lease; // no evidence foretells them
    if (!primary || slow_promotions || !chance.chance(0.3))
        return;
    save_takes = 0;
    for (const std::unique_ptr<Host> &h : hosts_) {
        const Gray gray = Gray::draw(chance, options.lease);
        if (h.get() == primary || h->witness() || gray.kind == Gray::Kind::promotion_hangs || chance.chance(0.4))
            continue;
        h->postgres.gray = gray;
        h->postgres.gray.until = INT64_MAX;
    }
    run_until(now() + 2 * options.lease);
    if (stopped() || acting_primary() != primary)
        return;
    const Status status = primary->driver()->status();
    if (!status.failover_possible)
        return;
    const Time predicted = status.failover_time->count();
    trace(*primary, "dies, and predicts a failover in " + std::to_string(predicted / millisecond) + " ms");
    checkers.statistics.predictions++;
    const bool silently = chance.chance(0.5);
    if (silently)
        primary->power_off();
    else
        primary->kill_all();
    const Time deadline = now() + 2 * predicted + options.lease;
    while (!stopped() && !acting_primary() && now() < deadline) {
        const Time next = std::min(deadline, now() + options.heartbeat);
        at(next, [] {}); // so that time gets there
        run_until(next);
    }
    if (stopped() || acting_primary())
        return;
    if (tracing())
        trace_hosts();
    violation(Outcome::stuck, "L8: no primary within twice the predicted " + std::to_string(predicted / millisecond) +
                                  " ms plus one lease");
}

} // namespace pg_ha::sim
