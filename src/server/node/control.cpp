// SPDX-License-Identifier: PostgreSQL
//
// What the driver wants of PostgreSQL, done through shared memory and signals: no SQL, no lock that
// could wait, no file but the promotion's.  Each job has its own class; this file connects them.
//
// Must never: report a position that an acknowledgement sent earlier or later could exceed.  So the
// gate is shut before the position is read, and a restarted standby reports none until recovery has
// used up the local WAL.
#include "control.hpp"

#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"
#include "shared/shmem.hpp"
#include "shared/events.hpp"
#include "local_state.hpp"
#include "probes/catalog_scan.hpp"
#include "snapshot.hpp"
#include "startup_process.hpp"
#include "shared/stream_error.hpp"
#include "shared/verification.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/xlog.h"
#include "replication/walreceiver.h"
}

#include <algorithm>

namespace pg_ha {

// Asked is as good as begun: the startup process sees it at its next look.
LocalState ServerControl::look() const {
    LocalState local = look_at_server();
    local.opening = local.in_recovery && (local.opening || promotion_.triggered());
    local.promotable = local.promotable && !stops_; // a promotion would keep PostgreSQL from ever ending
    local.fresh = fresh_ && !shared->gate.has_streamed();
    return local;
}

Sampled ServerControl::sample() {
    publish_outside(prober_);
    const LocalState local = look();
    if (local.in_recovery && replay_waits_for_sessions())
        interrupt_catalog_scan();
    // Missing WAL is the subject of missing_wal.cpp.
    const bool refused = local.in_recovery && !local.streaming && pg_atomic_read_u32(&shared->stream_lacks_wal) == 0;
    Probes probes = prober_.results(local.in_recovery);
    if (!second_server_.empty())
        probes.findings.push_back({Defect::copy_running, "is contacted by a second server that claims to be " + second_server_});
    return {local,
            local.in_recovery ? History{} : history_.current(),
            local.in_recovery ? Lsn::none : sync_.confirmed(),
            static_cast<Timeline>(pg_atomic_read_u32(&shared->foreign_timeline)),
            rejoins_seen(),
            static_cast<Timeline>(pg_atomic_read_u32(&shared->taken_timeline)),
            refused ? newest_stream_error() : missing_wal_,
            local.in_recovery ? gate_.stream_idle_time() : Duration{0},
            std::move(probes),
            measure_replay(local),
            local.in_recovery ? Lsn::none : static_cast<Lsn>(pg_atomic_read_u64(&session_table->newest_commit))};
}

LocalState ServerControl::close_gate() {
    GateControl::close();
    const LocalState local = look();
    waker_.wake();
    changed_ = true;
    return local;
}

// pg_ha.replication_conninfo may be another.
void ServerControl::reload() {
    if (!gate_.upstream() || !shared->gate.is_open())
        return;
    OpenGate same = *gate_.upstream();
    same.anew = false;
    open_gate(same);
}

void ServerControl::open_gate(const OpenGate &upstream) {
    if (!gate_.upstream() || gate_.upstream()->term != upstream.term)
        why_lost_ = {};
    rejoin_.reset();
    withdraw_relayed_wal();
    verification_done(); // the core has compared our WAL with this primary's history
    changed_ |= gate_.open(upstream);
}

void ServerControl::promote(const Promote &order) {
    if (!RecoveryInProgress()) {
        answers_.push_back(Promoted{look(), history_.current()});
        return;
    }
    withdraw_relayed_wal();
    report_promotion(promotion_.start(order, why_lost_, Instant{std::chrono::nanoseconds(boot_now_ns())}), answers_);
    changed_ = true;
}

void ServerControl::report_promotion(Promotion::Outcome outcome, std::deque<Event> &events) {
    if (outcome == Promotion::Outcome::pending)
        return;
    changed_ = true;
    if (outcome == Promotion::Outcome::failed) {
        events.push_back(promotion_.failure());
        return;
    }
    verification_done();
    events.push_back(Promoted{look(), history_.current()});
}

// The walreceiver takes relayed WAL, or begins a stream, only when the local WAL has been replayed.
void ServerControl::unblock_replay(const Status &status, Instant now) {
    if (!status.replay_blocks_commits) {
        replay_ = {};
        return;
    }
    resume_replay();
    (void)replay_.poll(now);
}

void ServerControl::store_evidence(const CommitEvidence &evidence) {
    change_wal_state([&evidence](WalState &state) {
        state.mark.acknowledged = to_wal_position(evidence.acknowledged);
        state.mark.forced = raw(evidence.forced);
    });
    if (!shared->gate.is_open())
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

// ereport below ERROR returns.
void ServerControl::note(const Note &note) {
    const char *prefix = std::string_view(note.code) == "problem_over" ? "no longer a problem: " : ""; // its text is a check's name
    ereport(LOG, (errmsg("pg_ha: %s to %s in term %u at %s: %s%s", to_string(note.from), to_string(note.to),
                         raw(note.term), to_string(note.position).c_str(), prefix, note.reason.c_str())));
    const EventRow row = event_row(note);
    write_event(&row);
    if (std::string_view(note.code) == "primary_lost") {
        primary_lost_ = why_lost_ = {note.cause, note.reason};
        pg_atomic_write_u64(&shared->primary_lost_ns, boot_now_ns());
    }
    if (std::string_view(note.code) == "rejoin_refused")
        verification_needed();
    if (note.to != Role::promoting)
        promotion_.call_off();
    changed_ = true;
}

void ServerControl::trace(const std::string &line) {
    if (guc_trace)
        ereport(LOG, (errmsg("pg_ha trace: %s", line.c_str()), errhidestmt(true)));
}

std::deque<Event> ServerControl::poll(Instant now) {
    std::deque<Event> events;
    events.swap(answers_);
    report_promotion(promotion_.poll(now), events);
    gate_.poll(events);
    sync_.poll(events);
    poll_relay(events);
    waker_.poll(now);
    if (lease_.sample_is_due(now))
        events.push_back(sample());
    return events;
}

Instant ServerControl::next_poll() const {
    if (!answers_.empty())
        return long_ago;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    return std::min({waker_.next_poll(), lease_.next_poll(), promotion_.next_poll(now)});
}

} // namespace pg_ha
