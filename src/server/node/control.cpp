// SPDX-License-Identifier: PostgreSQL
//
// What the driver wants of PostgreSQL, done through shared memory and signals: no SQL, no lock that
// could wait, no file but the promotion's.  The walreceiver's side of the gate is gate.cpp.
//
// Must never: report a position that an acknowledgement sent earlier or later could exceed.  So the
// gate is shut before the position is read, and a restarted standby reports none until recovery has
// used up the local WAL.
#include "control.hpp"

#include "shared/backend.hpp"
#include "driver/conninfo_value.hpp"
#include "driver/outside.hpp"
#include "shared/health.hpp"
#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "shared/events.hpp"
#include "local_state.hpp"
#include "snapshot.hpp"
#include "shared/stream_error.hpp"
#include "shared/verification.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
#include "replication/walsender_private.h"
}

#include <algorithm>
#include <signal.h>

namespace pg_ha {

using std::chrono::milliseconds;

namespace {

constexpr Duration nudge_first = milliseconds(5);
constexpr Duration nudge_last = milliseconds(3000);
constexpr Duration nudge_missing = milliseconds(5000); // the primary has no more of the WAL that is needed
constexpr Duration stale_patience = milliseconds(20);
constexpr Duration promotion_poll = milliseconds(1);
constexpr Duration command_poll = milliseconds(10);
constexpr Duration settle_poll = milliseconds(1);       // sessions wait for it
constexpr Duration settle_poll_slow = milliseconds(50); // nobody answers
constexpr Duration settle_soon = milliseconds(1000);
constexpr uint64 sending_wait_ns = 10 * 1000 * 1000;
constexpr uint64 writing_wait_ns = 50 * 1000 * 1000;

// An acknowledgement may be on its way to the kernel.  The wait is bounded because the position read
// afterwards covers everything that was composed before the gate was shut.
void wait_until_sent() {
    const uint64 give_up = boot_now_ns() + sending_wait_ns;
    for (int spins = 0; pg_atomic_read_u32(&shared->gate_sending) != 0; spins++) {
        if (boot_now_ns() >= give_up)
            return;
        if (spins > 1000)
            pg_usleep(50);
    }
}

// What a walreceiver has written but not flushed when the gate is shut it flushes as it ends.  Read before
// that, the position would grow after the vote: the voter would have WAL that the winner lacks, and have to
// be rewound just when the winner needs it.  The wait is bounded, since this is about availability only:
// nothing of that WAL is acknowledged.  A walreceiver that has not streamed, or waits for what to stream
// next, has nothing unflushed.
void wait_until_written() {
    const uint64 give_up = boot_now_ns() + writing_wait_ns;
    WalRcvRequestApplyReply(); // wakes it
    while (pg_atomic_read_u32(&shared->wal_settled) == 0 && boot_now_ns() < give_up) {
        SpinLockAcquire(&WalRcv->mutex);
        const bool ended = WalRcv->pid == 0 || WalRcv->walRcvState == WALRCV_WAITING;
        SpinLockRelease(&WalRcv->mutex);
        if (ended)
            return;
        pg_usleep(100);
    }
}

void shut_gate() {
    pg_atomic_write_u32(&shared->gate_term, 0);
    pg_memory_barrier();
    if (const uint32 copier = pg_atomic_read_u32(&shared->slot_copier); copier != 0)
        kill(static_cast<pid_t>(copier), SIGTERM);
    wait_until_sent();
}

pid_t walreceiver_pid() {
    SpinLockAcquire(&WalRcv->mutex);
    const pid_t pid = WalRcv->pid;
    SpinLockRelease(&WalRcv->mutex);
    return pid;
}

struct HistoryCopy {
    int count;
    TimelineEnd entries[history_entries_max];
};

// The newest part of a timeline's history.  PostgreSQL lists the newest first.
void copy_history(TimeLineID timeline, HistoryCopy *copy) {
    List *history = readTimeLineHistory(timeline);
    ListCell *cell;
    copy->count = 0;
    foreach (cell, history) {
        if (copy->count >= static_cast<int>(history_entries_max))
            break;
        const auto *entry = static_cast<const TimeLineHistoryEntry *>(lfirst(cell));
        copy->entries[copy->count++] = {static_cast<Timeline>(entry->tli), static_cast<Lsn>(entry->end)};
    }
    list_free_deep(history);
}

std::vector<RejoinSeen> rejoins_seen() {
    RejoinTable table;
    std::vector<RejoinSeen> seen;
    if (!shared->rejoins.read(&table))
        return seen;
    for (int i = 0; i < table.count; i++)
        seen.push_back({static_cast<NodeId>(table.rows[i].member), table.rows[i].clone != 0, table.rows[i].percent, table.rows[i].total_mb});
    return seen;
}

// What the manager worker has found out, for the other members.
Outside look_outside(const Prober &prober) {
    Outside seen;
    seen.archived = {static_cast<Timeline>(pg_atomic_read_u32(&shared->archived_timeline)),
                     static_cast<Lsn>(pg_atomic_read_u64(&shared->archived_lsn))};
    seen.http_port = static_cast<std::uint16_t>(guc_http_port);
    if (!RecoveryInProgress())
        seen.requirements = prober.requirements_met();
    seen.resources = own_resources();
    OuterSlotTable table;
    if (RecoveryInProgress() || !shared->outer_slots.read(&table) || !table.known)
        return seen;
    seen.slots.emplace();
    for (int i = 0; i < table.count; i++)
        seen.slots->push_back({table.rows[i].name, static_cast<Lsn>(table.rows[i].lsn)});
    return seen;
}

// From 16 on a walreceiver sleeps until something comes, so it has to be woken to see that nothing does.
void have_silence_noticed() {
    static uint32 pieces = 0;
    static uint64 none_since = boot_now_ns();
    const uint64 now = boot_now_ns();
    if (const uint32 come = pg_atomic_read_u32(&shared->stream_pieces); come != pieces) {
        pieces = come;
        none_since = now;
    }
    if (pg_atomic_read_u64(&shared->stream_silent_since_ns) == 0 &&
        now - none_since > static_cast<uint64>(guc_heartbeat_interval_ms) * UINT64CONST(1000000))
        WalRcvRequestApplyReply();
}

std::string standby_names(const ApplySync &sync) {
    if (sync.rule.quorum <= 1 || sync.names.empty() || planted(Bug::sync_not_waited))
        return "";
    std::string text = "ANY " + std::to_string(sync.rule.quorum - 1) + " (";
    for (const std::string &name : sync.names)
        text += (&name == &sync.names.front() ? "\"" : ",\"") + name + "\"";
    return text + ")";
}

} // namespace

ServerControl::ServerControl(std::string node_name) : node_name_(std::move(node_name)) {
    failed_seen_ = pg_atomic_read_u32(&shared->streams_failed);
    finished_seen_ = pg_atomic_read_u32(&shared->streams_finished);
    pg_atomic_write_u32(&shared->archive_unneeded, 0);
}

// Asked is as good as begun: the startup process sees it at its next look.
LocalState ServerControl::look() const {
    LocalState local = look_at_server();
    local.opening = local.in_recovery && (local.opening || promotion_.triggered());
    local.promotable = local.promotable && !stops_; // a promotion would keep PostgreSQL from ever ending
    local.fresh = fresh_ && pg_atomic_read_u32(&shared->has_streamed) == 0;
    return local;
}

Sampled ServerControl::sample() {
    outside_board().tell(look_outside(prober_));
    const LocalState local = look();
    // Missing WAL is the subject of missing_wal.cpp.
    const bool refused = local.in_recovery && !local.streaming && pg_atomic_read_u32(&shared->stream_lacks_wal) == 0;
    return {local,
            local.in_recovery ? History{} : history(),
            local.in_recovery ? Lsn::none : confirmed(),
            static_cast<Timeline>(pg_atomic_read_u32(&shared->foreign_timeline)),
            rejoins_seen(),
            static_cast<Timeline>(pg_atomic_read_u32(&shared->taken_timeline)),
            refused ? newest_stream_error() : missing_wal_,
            local.in_recovery ? stream_silence() : Duration{0},
            prober_.results(local.in_recovery),
            measure_replay(local)};
}

// A connection that was begun during a promotion has got no answer meanwhile, and should not have.
Duration ServerControl::stream_silence() const {
    const uint64 silent = pg_atomic_read_u64(&shared->stream_silent_since_ns), since = std::max(silent, opened_ns_), now = boot_now_ns();
    return std::chrono::nanoseconds(silent != 0 && now > since && pg_atomic_read_u32(&shared->gate_term) != 0 ? now - since : 0);
}

// Up to where enough standbys of the rule in effect say that they have flushed.  A walsender has a priority
// exactly if that rule names its standby (sync_rule.cpp).
Lsn ServerControl::confirmed() const {
    if (sync_pending_ || sync_wanted_.quorum <= 1)
        return Lsn::none;
    std::vector<XLogRecPtr> flushed;
    for (int i = 0; i < max_wal_senders; i++) {
        WalSnd *walsender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&walsender->mutex);
        const bool counts = walsender->pid != 0 && walsender->sync_standby_priority > 0 &&
                            walsender->state == WALSNDSTATE_STREAMING;
        const XLogRecPtr flush = walsender->flush;
        SpinLockRelease(&walsender->mutex);
        if (counts && !XLogRecPtrIsInvalid(flush))
            flushed.push_back(flush);
    }
    const std::size_t needed = sync_wanted_.quorum - 1u;
    if (flushed.size() < needed)
        return Lsn::none;
    std::sort(flushed.begin(), flushed.end(), std::greater<>());
    return static_cast<Lsn>(flushed[needed - 1]);
}

History ServerControl::history() {
    if (RecoveryInProgress())
        return {};
    TimeLineID timeline = 0;
    (void)GetFlushRecPtr(&timeline);
    if (static_cast<Timeline>(timeline) == history_timeline_)
        return history_;
    HistoryCopy copy = {};
    guarded([timeline, &copy] { copy_history(timeline, &copy); });
    history_.assign(copy.entries, copy.entries + copy.count);
    std::reverse(history_.begin(), history_.end());
    history_.back().end = Lsn::none;
    history_timeline_ = static_cast<Timeline>(timeline);
    return history_;
}

LocalState ServerControl::close_gate() {
    if (!planted(Bug::gate_not_shut)) {
        shut_gate();
        if (RecoveryInProgress() && !planted(Bug::unflushed_not_counted))
            wait_until_written();
    }
    const LocalState local = look();
    wake_walreceiver();
    changed_ = true;
    return local;
}

// pg_ha.replication_conninfo may be another.
void ServerControl::reload() {
    if (!upstream_ || pg_atomic_read_u32(&shared->gate_term) == 0)
        return;
    OpenGate same = *upstream_;
    same.anew = false;
    open_gate(same);
}

std::string ServerControl::conninfo_to(const Endpoint &postgres) const {
    return std::string(guc_replication_conninfo) + " host=" + quote_conninfo(postgres.host) + " port=" + std::to_string(postgres.port) +
           " application_name=" + quote_conninfo(node_name_);
}

// The gate is opened once for each version, so a connection that has streamed before the gate was shut is over.
void ServerControl::write_upstream(const std::string &conninfo) {
    Conninfo text = {};
    strlcpy(text, conninfo.c_str(), sizeof(text));
    shared->upstream.write(text);
    pg_memory_barrier();
    conninfo_ = conninfo;
}

void ServerControl::open_gate(const OpenGate &upstream) {
    if (!upstream_ || upstream_->term != upstream.term)
        why_lost_.clear();
    upstream_ = upstream;
    pg_atomic_write_u64(&shared->primary_lost_ns, 0);
    rejoin_.reset();
    withdraw_relayed_wal();
    verification_done(); // the core has compared our WAL with this primary's history
    const std::string conninfo = conninfo_to(upstream.postgres);
    const bool same = conninfo == conninfo_ && !upstream.anew;
    if (pg_atomic_read_u32(&shared->gate_term) != 0 && same) {
        pg_atomic_write_u32(&shared->gate_term, raw(upstream.term));
        return; // the stream goes on
    }
    shut_gate();
    pg_atomic_write_u32(&shared->stream_lacks_wal, 0); // another primary may have what the last one had not
    if (!same || pg_atomic_read_u32(&shared->expected_term) != raw(upstream.term))
        write_upstream(conninfo);
    pg_atomic_write_u32(&shared->gate_term, raw(upstream.term));
    pg_memory_barrier();
    pg_atomic_write_u32(&shared->expected_term, 0);
    opened_ns_ = boot_now_ns();
    wake_walreceiver();
    changed_ = true;
}

// A dead primary's clients arrive here before the core takes it for gone.  Its closed link tells that sooner, or its resignation.
void ServerControl::link_changed(NodeId peer, bool up) {
    if (upstream_ && upstream_->primary == peer && pg_atomic_read_u32(&shared->gate_term) != 0)
        pg_atomic_write_u64(&shared->primary_lost_ns, up ? 0 : boot_now_ns());
}

// The candidate holds new sessions, so this server need not.
void ServerControl::voted_for_another(Term term) {
    if (std::exchange(voted_in_, term) != term)
        pg_atomic_write_u64(&shared->primary_lost_ns, 0);
}

// Commits will wait for a standby.  So the walreceiver connects during the promotion, though the gate stays shut.
void ServerControl::expect_primary(const Member *winner, Term term) {
    const uint32 expected = winner && pg_atomic_read_u32(&shared->gate_term) == 0 ? raw(term) : 0;
    if (pg_atomic_read_u32(&shared->expected_term) == expected)
        return;
    if (expected != 0)
        write_upstream(conninfo_to(winner->postgres));
    pg_atomic_write_u32(&shared->expected_term, expected);
    wake_walreceiver();
}

void ServerControl::set_lease(Instant until) {
    const uint64 wanted = static_cast<uint64>(until.time_since_epoch().count());
    const uint64 before = pg_atomic_read_u64(&shared->lease_until_ns);
    if (wanted == 0)
        end_lease();
    else
        pg_atomic_write_u64(&shared->lease_until_ns, wanted);
    changed_ = changed_ || (before == 0) != (wanted == 0);
}

void ServerControl::settled() {
    if (pg_atomic_exchange_u32(&shared->settled, 1) == 1)
        return;
    changed_ = true;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    const Duration held = settling_since_ < now ? now - settling_since_ : Duration{0};
    ereport(LOG, (errmsg("pg_ha: sessions are let in, after %lld ms",
                         static_cast<long long>(std::chrono::duration_cast<milliseconds>(held).count()))));
}

void ServerControl::promote(const Promote &order) {
    if (!RecoveryInProgress()) {
        answers_.push_back(Promoted{look(), history()});
        return;
    }
    withdraw_relayed_wal();
    promotion_order_ = order;
    if (guc_promotion_command[0] == '\0')
        return begin_promotion();
    command_.start(order.term, why_lost_);
}

void ServerControl::begin_promotion() {
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    promotion_.start(promotion_order_, now);
    poll_promotion(now, answers_);
    changed_ = true;
}

void ServerControl::store_evidence(const CommitEvidence &evidence) {
    change_wal_state([&evidence](WalState &state) {
        state.mark.acknowledged = to_wal_position(evidence.acknowledged);
        state.mark.forced = raw(evidence.forced);
    });
    if (pg_atomic_read_u32(&shared->gate_term) == 0)
        WalRcvRequestApplyReply(); // wakes the walreceiver, which writes the file; one that streams does so anyway
}

void ServerControl::demote(const std::string &reason) {
    set_lease(long_ago);
    demotion_ = reason.empty() ? "demoted" : reason;
    changed_ = true;
}

void ServerControl::rejoin(const Rejoin &rejoin) {
    verification_needed();
    rejoin_ = rejoin;
}

// Each walsender reads the setting for itself.  It takes the number from there, but the servers from what the others have read.
// So number and servers never change at a time: by way of the larger number and the servers that both rules have, every
// mixture that a commit may meet is as good as the old rule and as the new one.
void ServerControl::apply_sync(const ApplySync &sync) {
    ApplySync first = sync;
    std::erase_if(first.names, [this](const std::string &name) { return std::ranges::find(sync_names_, name) == sync_names_.end(); });
    first.rule.quorum = std::max(sync.rule.quorum, sync_wanted_.quorum);
    const bool both = std::min(sync.rule.quorum, sync_wanted_.quorum) > 1 && sync.rule.quorum != sync_wanted_.quorum && sync.names != sync_names_;
    sync_next_ = both ? std::optional(sync) : std::nullopt;
    sync_names_ = sync.names;
    write_sync(both ? first : sync);
    const uint32 quorum = static_cast<uint32>(sync.rule.quorum);
    if (quorum < pg_atomic_read_u32(&shared->sync_quorum)) // the record allows it already
        pg_atomic_write_u32(&shared->sync_quorum, quorum);
    sync_wanted_ = sync.rule;
    sync_pending_ = true;
}

void ServerControl::write_sync(const ApplySync &sync) {
    SyncNames names = {};
    strlcpy(names, standby_names(sync).c_str(), sizeof(names));
    sync_version_ = shared->sync_wanted.write(names);
    if (Latch *latch = shared->manager_latch)
        SetLatch(latch);
}

// ereport below ERROR returns.
void ServerControl::note(const Note &note) {
    ereport(LOG, (errmsg("pg_ha: %s to %s in term %u at %s: %s", to_string(note.from), to_string(note.to),
                         raw(note.term), to_string(note.position).c_str(), note.reason.c_str())));
    const EventRow row = event_row(note);
    write_event(&row);
    if (std::string_view(note.code) == "primary_lost") {
        primary_lost_ = why_lost_ = note.reason;
        pg_atomic_write_u64(&shared->primary_lost_ns, boot_now_ns());
    }
    if (std::string_view(note.code) == "rejoin_refused")
        verification_needed();
    if (note.to != Role::promoting) {
        command_.call_off();
        promotion_.call_off();
    }
    changed_ = true;
}

void ServerControl::trace(const std::string &line) {
    if (guc_trace)
        ereport(LOG, (errmsg("pg_ha trace: %s", line.c_str()), errhidestmt(true)));
}

bool ServerControl::take_changed() {
    const bool changed = changed_;
    changed_ = false;
    return changed;
}

std::deque<Event> ServerControl::poll(Instant now) {
    std::deque<Event> events;
    events.swap(answers_);
    poll_command(now, events);
    poll_promotion(now, events);
    poll_streams(events);
    poll_sync(events);
    poll_archive();
    poll_relay(events);
    poll_walreceiver(now);
    poll_settling(now, events);
    return events;
}

void ServerControl::poll_command(Instant now, std::deque<Event> &events) {
    const PromotionCommand::Answer answer = command_.poll(now);
    if (answer == PromotionCommand::Answer::yes)
        begin_promotion();
    if (answer == PromotionCommand::Answer::no)
        events.push_back(PromotionFailed{command_.refusal(), true});
}

void ServerControl::poll_promotion(Instant now, std::deque<Event> &events) {
    if (!promotion_.running())
        return;
    const Promotion::Outcome outcome = promotion_.poll(now);
    if (outcome == Promotion::Outcome::pending)
        return;
    changed_ = true;
    if (Latch *latch = shared->manager_latch)
        SetLatch(latch); // it has a checkpoint made
    if (outcome == Promotion::Outcome::failed) {
        events.push_back(PromotionFailed{promotion_.failure()});
        return;
    }
    verification_done();
    events.push_back(Promoted{look(), history()});
}

void ServerControl::poll_streams(std::deque<Event> &events) {
    const std::uint32_t finished = pg_atomic_read_u32(&shared->streams_finished);
    const std::uint32_t failed = pg_atomic_read_u32(&shared->streams_failed);
    if (finished != finished_seen_)
        events.push_back(StreamEnded{true});
    if (failed != failed_seen_)
        events.push_back(StreamEnded{false});
    finished_seen_ = finished;
    failed_seen_ = failed;
}

void ServerControl::poll_sync(std::deque<Event> &events) {
    if (!sync_pending_ || pg_atomic_read_u32(&shared->sync_done) != sync_version_)
        return;
    if (const auto next = std::exchange(sync_next_, std::nullopt))
        return write_sync(*next);
    sync_pending_ = false;
    pg_atomic_write_u32(&shared->sync_quorum, static_cast<uint32>(sync_wanted_.quorum));
    events.push_back(SyncInEffect{sync_wanted_});
}

// While sessions are held, the walsenders are looked at often: nobody tells when a standby has confirmed.
void ServerControl::poll_settling(Instant now, std::deque<Event> &events) {
    if (RecoveryInProgress() || pg_atomic_read_u32(&shared->settled) != 0) {
        settling_since_ = settle_at_ = never;
        return;
    }
    settling_since_ = std::min(settling_since_, now);
    if (settle_at_ != never && now < settle_at_)
        return;
    settle_at_ = now + (now - settling_since_ < settle_soon ? settle_poll : settle_poll_slow);
    events.push_back(sample());
}

// Who streams in synchronous mode has every acknowledged commit, or can't be elected.  In asynchronous mode, and after
// a forced failover, the archive may have commits that nobody else has.
void ServerControl::poll_archive() {
    const bool was_unneeded = pg_atomic_read_u32(&shared->archive_unneeded) != 0;
    const bool streamed = was_unneeded || pg_atomic_read_u32(&shared->stream_active) != 0;
    const bool unneeded = streamed && pg_atomic_read_u32(&shared->sync_quorum) > 1 && !wal_state().is_damaged(replay_position()) &&
                          pg_atomic_read_u32(&shared->stream_lacks_wal) == 0;
    pg_atomic_write_u32(&shared->archive_unneeded, unneeded);
}

// The gate has changed: end a walreceiver of before, start or wake the one of now.
void ServerControl::wake_walreceiver() {
    WalRcvRequestApplyReply(); // sets its latch, and its next step runs into the gate where that is shut
    WakeupRecovery();
    nudge_after_ = nudge_first;
    nudge_at_ = long_ago;
    stale_since_ = never;
}

// Recovery sleeps wal_retrieve_retry_interval (5 s) between attempts; waking it cuts that short.  At
// ever longer distances, since each attempt may leave a line in the log.
void ServerControl::poll_walreceiver(Instant now) {
    if (!RecoveryInProgress()) {
        nudge_at_ = never;
        return;
    }
    const pid_t pid = walreceiver_pid();
    if (pg_atomic_read_u32(&shared->restored_by) != 0) { // recovery has to read that segment, and ask for the next
        WakeupRecovery();
        remind_postmaster();
        nudge_at_ = now + nudge_first;
        return;
    }
    const std::uint32_t held = pg_atomic_read_u32(&shared->gate_connected);
    const bool anybody = pg_atomic_read_u32(&shared->gate_term) != 0 || pg_atomic_read_u32(&shared->expected_term) != 0;
    const bool wanted = anybody && held == shared->upstream.version();
    if (pid != 0 && held != 0 && !wanted) {
        stale_since_ = std::min(stale_since_, now);
        if (now - stale_since_ >= stale_patience)
            kill(pid, SIGTERM); // it hangs in a connection attempt, or waits for recovery
        nudge_at_ = now + nudge_first;
        return;
    }
    stale_since_ = never;
    // At the end of a timeline it asks recovery for the next, which may have gone to sleep a moment before.
    const bool asks_recovery = pid != 0 && wanted && !WalRcvStreaming();
    if (pid != 0 && !asks_recovery) { // runs, or waits for the gate
        if (pg_atomic_read_u32(&shared->stream_active) != 0) {
            nudge_after_ = nudge_first; // one that the primary refuses ends at once, and again
            have_silence_noticed();
        }
        nudge_at_ = never;
        return;
    }
    const Duration pause = pg_atomic_read_u32(&shared->stream_lacks_wal) != 0 ? nudge_missing : nudge_after_;
    if (nudge_at_ == never)
        nudge_at_ = now + pause;
    if (now < nudge_at_)
        return;
    WakeupRecovery();
    if (pid == 0 && WalRcvStreaming()) // requested, and not started yet
        remind_postmaster();
    nudge_at_ = now + pause;
    nudge_after_ = std::min(nudge_after_ * 2, nudge_last);
}

Instant ServerControl::next_poll() const {
    if (!answers_.empty())
        return long_ago;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    const Instant next = std::min({nudge_at_, settle_at_, command_.pending() ? now + command_poll : never});
    return promotion_.running() ? std::min(now + promotion_poll, next) : next;
}

} // namespace pg_ha
