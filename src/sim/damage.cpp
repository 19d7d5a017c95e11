// SPDX-License-Identifier: PostgreSQL
//
// WAL that is shorter than it was: damage, incomplete records, and recovery that waits at the first page of a
// segment. This is also the simulated counterpart of the server's watermark (src/server/shared/watermark.cpp).
//
// A bad byte, a truncated file and a missing segment look the same to recovery: WAL ends early.
#include "postgres_fake.hpp"
#include "world.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::sim {

// ---- the watermark -------------------------------------------------------------------------------------

void Postgres::raise_watermark() {
    const bool later = files.mark.branch == no_branch || world().wal.position(wal) > world().wal.position(files.mark);
    if (!later && (in_recovery || files.mark.branch == wal.branch))
        return;
    files.mark = wal;
    files.as_primary = !in_recovery;
    files.may_be_low = false;
}

void Postgres::store_evidence(const CommitEvidence &evidence) {
    if (!host_.doomed())
        files.evidence = evidence;
}

void Postgres::replace_wal(WalPoint copied) {
    wal = copied;
    files = {};
}

bool Postgres::has_lost_wal() const {
    return files.lost && world().wal.position(wal) < world().wal.position(files.mark);
}

bool Postgres::answers_for(WalPoint commit) const {
    return world().wal.contains(wal, commit) || (has_lost_wal() && world().wal.contains(files.mark, commit));
}

void Postgres::describe_wal(LocalState &state) const {
    state.evidence = files.evidence;
    if (!in_recovery || !position_known_ || files.mark.branch == no_branch)
        return;
    const Position mark = world().wal.position(files.mark);
    const Position unknown_end{mark.timeline, end_of_timeline};
    if (has_lost_wal()) {
        state.lost = files.may_be_low ? unknown_end : mark;
        if (files.as_primary)
            state.needed = unknown_end;
    } else if (mark > state.position) {
        state.incomplete_to = mark;
    }
    const WalPoint readable = replayable();
    state.replayed = static_cast<Lsn>(readable.lsn);
    if (world().options.long_records) // replay never includes an incomplete record
        state.replayed = static_cast<Lsn>(world().wal.record_before(readable, readable.lsn));
    state.promotable = !replay_is_blocked() || world().options.sabotage == Sabotage::blocked_replay_promotes;
}

// ---- damage --------------------------------------------------------------------------------------------

// A primary does not read its WAL again until it restarts. A standby finds the damage when replay gets there.
void Postgres::damage_wal(std::uint64_t bytes) {
    if (files.mark.branch == no_branch || !world().wal.contains(wal, files.mark))
        return;
    const std::uint64_t first_readable = world().wal.branch(wal.branch).fork.lsn;
    const std::uint64_t at = world().wal.record_before(wal, files.mark.lsn - std::min(bytes, files.mark.lsn));
    if (at <= first_readable || at >= world().wal.record_before(wal, files.mark.lsn))
        return;
    files.damaged_at = std::min(at, files.damaged_at.value_or(at));
    files.damaged_by_fault = true;
    world().trace(host_, "its WAL is damaged after " + to_string(static_cast<Lsn>(at)));
    if (!server_alive_ || !in_recovery)
        return;
    world().on(host_, Lane::server, world().random.below(2 * world().options.lease), [this] {
        if (!follows() || !files.damaged_at)
            return;
        if (receiver_.connected)
            stream_ended(false);
        read_local_wal();
        host_.sample();
    });
}

WalPoint Postgres::replayable() const {
    const std::uint64_t end = replay_is_blocked() ? blocked_at_.lsn : wal.lsn;
    const std::uint64_t readable = std::min(end, files.damaged_at.value_or(end));
    return readable == wal.lsn ? wal : world().wal.at(wal, readable);
}

// Recovery has read all that it can of pg_wal, and a new walreceiver compares that with the watermark.
void Postgres::read_local_wal() {
    if (replay_is_blocked())
        return;
    if (files.damaged_at) {
        wal = world().wal.at(wal, *std::exchange(files.damaged_at, std::nullopt));
        files.lost = true;
        world().trace(host_, "recovery cannot read WAL after " + to_string(world().wal.position(wal)));
        world().copies->interrupted(host_);
        restore_later();
    } else if (world().options.long_records) {
        files.lost = has_lost_wal(); // earlier damage may have been repaired
        give_up_incomplete_record();
    }
    inserted_ = wal.lsn;
    if (!has_lost_wal())
        files.lost = files.as_primary = files.may_be_low = false;
}

// ---- long records --------------------------------------------------------------------------------------

void Postgres::give_up_incomplete_record() {
    const std::uint64_t complete = world().wal.record_before(wal, wal.lsn);
    if (complete == wal.lsn)
        return;
    const std::uint64_t received = wal.lsn;
    wal = world().wal.at(wal, complete);
    const bool ends_with_segment = world().faults_on && world().random.chance(0.5);
    blocked_at_ = ends_with_segment ? wal : WalPoint{};
    blocked_until_ = received + world().options.record_bytes * static_cast<std::uint64_t>(world().random.below(50));
    world().trace(host_, ends_with_segment ? "gives up a record at a segment's end" : "gives up a record");
}

bool Postgres::replay_is_blocked() const {
    return blocked_at_.branch != no_branch && wal.branch != blocked_at_.branch && wal.lsn <= blocked_until_ &&
           world().wal.shared_until(wal, blocked_at_.branch) == blocked_at_.lsn;
}

// As src/server/node/replay_restart.cpp.
void Postgres::restart_if_blocked() {
    if (!replay_is_blocked())
        return;
    // The case that matters: a second failover while this standby has commits that it cannot replay.
    if (world().faults_on && world().random.chance(0.2))
        world().on(host_, Lane::server, world().random.magnitude(1, world().options.lease / 4), [this] {
            if (Host *primary = world().acting_primary(); primary && primary != &host_ && world().faults_on)
                world().faults->power_off(*primary);
        });
    world().on(host_, Lane::server, world().options.lease / 2, [this] {
        if (replay_is_blocked() && follows() && world().options.sabotage != Sabotage::blocked_replay_promotes)
            host_.crash_restart(false, true);
    });
}

// ---- the archive ---------------------------------------------------------------------------------------

// A standby without a stream asks the archive for what it has lost. A bad file is rejected, and a hanging command
// delays nothing else.
void Postgres::restore_later() {
    if (!world().options.has_archive)
        return;
    world().on(host_, Lane::server, world().random.below(4 * world().options.lease), [this] {
        const bool archive_works = world().now() >= world().archive_hangs_until && world().archive_bad_from == 0;
        if (!archive_works || !has_lost_wal() || !follows() || receiver_.gate || files.damaged_at)
            return;
        wal = files.mark;
        world().trace(host_, "has restored its lost WAL from the archive");
        read_local_wal();
        host_.sample();
    });
}

// What PostgreSQL does at a start, and the server does not.
void Postgres::restore_unchecked() {
    const std::uint64_t bad = world().archive_bad_from;
    if (bad > world().wal.branch(wal.branch).fork.lsn && bad < wal.lsn)
        files.damaged_at = world().wal.record_before(wal, bad);
}

// ---- promotion -----------------------------------------------------------------------------------------

// False if replay ends before the position that won the votes (I12).
bool Postgres::replay_for_promotion() {
    if (world().options.sabotage == Sabotage::blocked_replay_promotes && replay_is_blocked()) {
        wal = replayable();
        return true;
    }
    read_local_wal();
    const Position end = world().wal.position(replayable());
    const bool incomplete_record = !has_lost_wal() && !replay_is_blocked();
    return end >= promotion_needs_ || incomplete_record;
}

} // namespace pg_ha::sim
