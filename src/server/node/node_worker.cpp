// SPDX-License-Identifier: PostgreSQL
//
// The node worker's loop: network, latch, signals, postmaster death and one timer, in one thread,
// which is also the only one that calls PostgreSQL.  Handlers of the network run inside run_one();
// everything else happens in work(), between them.
//
// Before the server is a member the worker waits without opening a port and says in the status what
// it waits for.  Nothing here may block; a wait for the disk goes through the driver.
//
// Whatever goes wrong, the worker fences first: the lease is set to zero and the gate shut, then it
// exits with status 1 and the postmaster starts it again.  Never by a signal or another status,
// which would restart every session - except where that is the purpose (demotion, SIGQUIT).
#include "node_worker.hpp"
#include "authorizations.hpp"
#include "core/invariants.hpp"
#include "core/node_rejoin.hpp"
#include "os/strings.hpp"
#include "shared/entry.hpp"

#include "archiver.hpp"
#include "shared/control_file.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"
#include "shared/standing.hpp"
#include "shared/wal_files.hpp"
#include "local_state.hpp"
#include "process.hpp"
#include "quick_stop.hpp"
#include "rejoin_turn.hpp"
#include "removal.hpp"
#include "router_key_file.hpp"
#include "slot_exchange.hpp"
#include "sampling.hpp"
#include "snapshot.hpp"
#include "verdict.hpp"
#include "start/library_guard.hpp"
#include "start/recovery_limits.hpp"
#include "start/start_gate.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <stdexcept>
#include <unistd.h>

namespace pg_ha {

using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

constexpr Duration primary_patience = seconds(5);
constexpr Duration demotion_patience = seconds(5); // with PostgreSQL's other processes
constexpr Duration slow_restore_after = seconds(2);
constexpr Duration last_words = milliseconds(20);
constexpr Duration smart_stop_patience = seconds(1); // most sessions end at once, and then so does the server
constexpr Duration hand_over_again = seconds(15);    // each attempt may cost commits a wait
constexpr Duration drain_poll = milliseconds(1);
constexpr int exit_again = 1; // the postmaster starts the worker again
constexpr int exit_crash = 2; // the postmaster restarts all processes

// ha_switchover() has to see the outcome of the promotion before this server restarts.
constexpr Duration successor_poll = milliseconds(3);
bool switchover_caller_waits() { return boot_now_ns() < pg_atomic_read_u64(&session_table->no_restart_until_ns); }

// WAL that a former primary writes during that wait would make a rewind necessary.  The restart discards it instead.
void block_wal_writes() {
    if (!LWLockHeldByMe(WALWriteLock))
        guarded([] { (void)LWLockConditionalAcquire(WALWriteLock, LW_EXCLUSIVE); });
}

void allow_wal_writes() {
    if (LWLockHeldByMe(WALWriteLock))
        guarded([] { LWLockRelease(WALWriteLock); });
}

// Others live, and none of them gets WAL from this primary.
bool shuts_out_standbys(const Status &status) {
    bool somebody = false;
    for (const MemberStatus &other : status.members) {
        if (other.self || other.member.kind != MemberKind::data || other.liveness != Liveness::alive)
            continue;
        if (other.report.local.streaming)
            return false;
        somebody = true;
    }
    return somebody && status.role == Role::primary;
}

// For the postmaster, which starts the WAL writer then.  If it meets a crash first and the end of the startup process after
// that, it forgets the crash, and goes on without its processes.
bool promotion_is_over() { return find_process(B_WAL_WRITER) != nullptr; }

void fence_now() {
    shared->fence.end_lease();
    shared->gate.close();
}

[[noreturn]] void exit_for_restart() {
    exchange_library_guard();
    pg_atomic_write_u32(&shared->planned_restart, 1);
    _exit(exit_crash);
}

void throw_invariant(const char *text) { throw std::logic_error(std::string("broken invariant: ") + text); }

int hint_doctor() { return errhint("Run \"pg_hactl doctor\" on this host."); }
int log_level(NetLogLevel level) { return level == NetLogLevel::debug ? DEBUG1 : LOG; }

// A latch set by another process raises SIGURG only for a latch that says it may be slept on.
void announce_sleep(bool sleeping) {
    MyLatch->maybe_sleeping = sleeping;
    pg_memory_barrier();
}

} // namespace

// ---- the loop ----------------------------------------------------------------------------------------

NodeWorker::NodeWorker(const WakeSources &sources)
    : sources_(sources), runtime_(callbacks()), snapshot_(std::make_unique<Snapshot>()) {
    runtime_.watch(sources_.latch, [this] { drain(sources_.latch); });
    runtime_.watch(sources_.signal, [this] {
        drain(sources_.signal);
        woken_ = true;
    });
    runtime_.watch(sources_.postmaster, [this] { postmaster_died_ = true; }); // nobody writes to that pipe
}

NetCallbacks NodeWorker::callbacks() {
    NetCallbacks calls;
    calls.received = [this](Message &&message) {
        if (following_)
            following_->hear(message);
        if (!driver())
            return;
        // Another member could be elected, and would then act as the source does. It repeats its request.
        if (std::holds_alternative<JoinRequest>(message.body) && has_duties_of_source())
            return;
        if (std::holds_alternative<Resign>(message.body)) // after a clean stop its link stays for a while
            membership_->control.gate().link_changed(message.from, false);
        driver()->handle(Received{std::move(message)});
    };
    calls.link_up = [this](NodeId peer, const std::string &) {
        if (following_)
            following_->link_up(peer);
        if (!driver())
            return;
        membership_->control.gate().link_changed(peer, true);
        driver()->handle(LinkUp{peer});
    };
    calls.peer_gone = [this](NodeId peer) {
        if (following_)
            following_->peer_gone(peer);
        if (!driver())
            return;
        membership_->control.gate().link_changed(peer, false);
        driver()->handle(PeerGone{peer});
        status_due_ = {}; // a script may ask as soon as it has stopped that member
    };
    calls.log = [](NetLogLevel level, const std::string &line) { // ereport below ERROR returns
        ereport(log_level(level), (errmsg("pg_ha: %s", line.c_str()), level == NetLogLevel::warning ? hint_doctor() : 0));
    };
    calls.requested = [this](const MemberRequest &request) { return answer_member_request(request); };
    return calls;
}

int NodeWorker::run() {
    for (;;) {
        if (postmaster_died_) {
            fence_now();
            shut_down(false);
            _exit(exit_again);
        }
        if (quit_requested()) {
            shut_down(false);
            _exit(exit_crash);
        }
        if (stop_requested() && !(postmaster_stops() && waits_for_drain(Drained::routed_sessions))) {
            if (!postmaster_stops()) {
                ereport(LOG, (errmsg("pg_ha: node worker was terminated and will be started again")));
                return exit_again;
            }
            allow_wal_writes();
            const bool skips_checkpoint = must_skip_shutdown_checkpoint();
            shut_down(true);
            if (skips_checkpoint)
                stop_without_checkpoint();
            return 0;
        }
        work();
        wait_once();
    }
}

void NodeWorker::wait_once() {
    Instant next = following_ ? following_->next_turn() : retry_due_;
    if (driver()) {
        next = std::min({driver()->next_deadline(), status_due_, membership_->control.next_poll()});
        if (!membership_->control.demotion().empty())
            next = std::min(next, retry_due_);
        if (membership_->control.wanted_rejoin())
            next = std::min(next, rejoin_due_);
    }
    if (stop_requested())
        next = std::min(next, runtime_.now() + drain_poll);
    if (next != armed_for_) {
        armed_for_ = next;
        runtime_.arm(next, [this] { armed_for_ = never; });
    }
    announce_sleep(true);
    if (!MyLatch->is_set)
        runtime_.run_one();
    announce_sleep(false);
    if (driver())
        driver()->wait_for_disk();
    if (MyLatch->is_set) {
        ResetLatch(MyLatch);
        woken_ = true;
    }
}

void NodeWorker::work() {
    if (take_reload_request())
        reload();
    if (following_)
        return follow();
    if (!driver()) {
        try_to_start();
        return;
    }
    Driver &node = *driver();
    const Instant now = runtime_.now();
    for (const Event &event : membership_->control.poll(now))
        node.handle(event);
    if (woken_) {
        woken_ = false;
        node.handle(membership_->control.sample());
    }
    answer_operator();
    take_manager_notes();
    const bool ticks = node.next_deadline() <= runtime_.now();
    if (ticks) {
        node.tick(); // samples as well
        hand_over_if_useless();
        membership_->switchovers.update(node, now);
        look_for_missing_wal();
        manager_seen_ = manager_seen_ || shared->manager_latch;
        if (manager_seen_ && !shared->manager_latch)
            remind_postmaster();
    }
    if (const DurableState &state = node.durable(); state.voted_for != NodeId::none && state.voted_for != state.self)
        membership_->control.gate().voted_for_another(state.term);
    membership_->control.gate().expect_primary(node.node().winner(), node.durable().term);
    if (membership_->control.promotion_is_triggered() || !RecoveryInProgress())
        keep_library_guard(node.durable().configuration.members.size() > 1);
    keep_network_current();
    if (bootstrap_)
        finish_bootstrap();
    // A status goes with the heartbeat; it has a time of its own only where nothing ticks.
    if (membership_ && (membership_->control.take_changed() || ticks || now >= status_due_)) {
        // The files come first, because an operator who has seen a change may stop the server at once.
        if (const std::string kept = bootstrap_ ? "" : membership_->files.update(*driver(), membership_->settings, now); !kept.empty())
            membership_->control.note(note_now("setting", kept));
        write_status();
    }
    if (driver())
        restart_if_replay_is_stuck(); // first: a demotion or a rejoin may need the limits that it requests
    demote_if_asked();
    rejoin_if_asked();
}

namespace {

// What the core does not know of; only this server shows it.
void add_to_reason(Status &status, const std::string &what) {
    if (what.empty())
        return;
    status.reason += (status.reason.empty() ? "" : "; ") + what;
    for (MemberStatus &member : status.members)
        if (member.self)
            member.report.reason += (member.report.reason.empty() ? "" : "; ") + what;
}

// While a cluster changes to certificates, these members would be lost without the secret.
std::string links_by_secret(const std::vector<std::string> &names) {
    return names.empty() ? "" : "members that use the cluster secret instead of a certificate: " + os::join(names, ", ");
}

std::string slow_restore() {
    const uint64 since = pg_atomic_read_u64(&shared->restoring_since_ns);
    return since != 0 && std::chrono::nanoseconds(boot_now_ns() - since) > slow_restore_after ? "waits for restore_command" : "";
}

bool somebody_is_away(const Status &status) {
    return std::any_of(status.members.begin(), status.members.end(), [](const MemberStatus &row) {
        return row.member.kind == MemberKind::data && !row.self && (row.liveness != Liveness::alive || is_rejoining(row.report.local));
    });
}

// Nothing here can raise: it reads shared memory under a spinlock.
void fill_recovery(Snapshot *out) {
    if (!RecoveryInProgress())
        return;
    out->hot_standby = HotStandbyActive();
    out->replay_paused = GetRecoveryPauseState() == RECOVERY_PAUSED;
    out->replayed_at = GetLatestXTime();
}

} // namespace

void NodeWorker::write_status() {
    const Instant now = runtime_.now();
    if (driver()) {
        Status status = driver()->status();
        lag_meter_.measure(status, streams_to(status.configuration), now);
        Outside own = outside_board().own();
        own.troubles = own_troubles();
        outside_board().tell(std::move(own));
        membership_->control.update_probes(status);
        membership_->control.note_second_server(runtime_.second_server());
        membership_->control.unblock_replay(status, now);
        // Without a commit, the WAL writer stops at a page boundary. No successor can replay up to the middle of a record.
        if (status.handing_over)
            XLogSetAsyncXactLSN(end_of_last_record());
        if (drain_start_ == 0 && !status.handing_over && std::exchange(owns_drain_, false))
            end_drain();
        if (Text alarm; shared->slots_alarm.read(&alarm))
            add_to_reason(status, alarm);
        if ((!guc_voter || guc_failover_priority == 0) && guc_refuse_slot_loss && !outside_board().own().logical_slots.at_risk.empty())
            add_to_reason(status, "stays the primary, because a switchover would lose replication slots");
        add_to_reason(status, replay_problem_);
        if (rejoin_wanted_since_ != never)
            add_to_reason(status, refusal_of_source(status, status.primary));
        add_to_reason(status, slow_restore());
        add_to_reason(status, links_by_secret(runtime_.without_certificate()));
        note_witness_certificate(runtime_, driver()->durable().configuration.members);
        for (MemberStatus &member : status.members)
            if (const std::string refusal = runtime_.refusal_at(member.member.peer); !refusal.empty() && member.liveness != Liveness::alive) {
                member.report.reason = "its address answers, but " + refusal;
                member.reason_codes += member.reason_codes.empty() ? "link_refused" : ",link_refused";
            }
        // A manager worker that has nothing else to do is woken when there are rejoins to look for.
        if (const uint32 away = somebody_is_away(status); pg_atomic_exchange_u32(&shared->members_away, away) != away)
            wake_latch(shared->manager_latch);
        hurry_checkpoints(status);
        raise_alarm(status.alarm);
        for (const RemovalPlan::Notice &notice : remove_lost_members(*driver(), status, now))
            membership_->control.note(note_now(notice.code, notice.text));
        if (const std::string &why = membership_->identity.why_new; status.role == Role::joining && !why.empty())
            status.reason += "; its state was not usable: " + why;
        fill_snapshot(status, now, snapshot_.get());
        for (int i = 0; i < snapshot_->member_count; i++)
            strlcpy(snapshot_->members[i].address, runtime_.address_of(status.members[i].member).c_str(), sizeof(MemberRow::address));
        if (snapshot_->node_name[0] == '\0') // not admitted yet
            strlcpy(snapshot_->node_name, guc_node_name, sizeof(snapshot_->node_name));
        fill_health(status, snapshot_.get());
        publish_received_authorizations(status);
        publish_heard_slots(status);
        for (const MemberStatus &member : status.members) // who is no member knows nothing of a fence
            if (member.self)
                pg_atomic_write_u32(&shared->fenced, member.fenced);
        const bool caller_waits = status.role == Role::deposed ? switchover_caller_waits() : pg_atomic_read_u32(&shared->slot_exchange.streams_wait) != 0;
        status_due_ = now + (caller_waits ? successor_poll : 2 * membership_->settings.heartbeat_interval);
    } else {
        fill_passive_snapshot(guc_node_name, GetSystemIdentifier(), passive_reason_, snapshot_.get());
        if (following_)
            following_->publish(snapshot_.get());
    }
    fill_recovery(snapshot_.get());
    renew_read_limit(*snapshot_, now);
    shared->snapshot.write(*snapshot_);
    announce_snapshot();
    if (driver())
        tell_changes(now); // hooks look at the snapshot
}

void NodeWorker::reload() {
    guarded([] { ProcessConfigFile(PGC_SIGHUP); });
    if (following_)
        following_->reload();
    if (!driver())
        return;
    Membership &m = *membership_;
    if (!bootstrap_) // it has not got its name yet
        reload_credentials();
    m.settings = make_settings(m.credentials.secret);
    driver()->reconfigure(m.settings);
    m.control.reload();
    keep_network_current();
}

void NodeWorker::reload_credentials() {
    Membership &m = *membership_;
    const Credentials fresh = reread_credentials(m.credentials, credential_files(), [](const std::string &what, const std::string &hint) {
        ereport(LOG, (errmsg("pg_ha: %s", what.c_str()), hint.empty() ? 0 : errhint("%s", hint.c_str())));
    });
    if (fresh == m.credentials)
        return;
    m.credentials = fresh;
    runtime_.set_credentials(fresh);
    note_certificate(fresh);
    update_router_key_file(fresh.secret);
}

// Another identity, because the primary has voided the old one: greet everybody anew.
void NodeWorker::keep_network_current() {
    Membership &m = *membership_;
    const DurableState &state = driver()->durable();
    if (m.peers == guc_peers && m.opened_as == state.self)
        return;
    const NetOptions options = make_net_options(m.credentials, m.settings, state.self);
    m.peers = guc_peers;
    if (m.opened_as == state.self) {
        runtime_.set_seeds(options.seeds);
        return;
    }
    m.opened_as = state.self;
    runtime_.close();
    runtime_.open(options);
    runtime_.set_peers(state.configuration.members);
}

// The lease must last while open transactions finish. The first call begins the drain.
bool NodeWorker::waits_for_drain(Drained sessions) {
    if (RecoveryInProgress() || !lease_holds())
        return false;
    if (drain_start_ == 0) {
        drain_start_ = GetCurrentTimestamp();
        owns_drain_ = begin_drain() || owns_drain_;
    }
    return drain_waits(sessions, drain_start_);
}

// Another server has taken over, or would have to wait for it.
bool NodeWorker::must_skip_shutdown_checkpoint() {
    if (!driver() || RecoveryInProgress() || is_lowering_limits())
        return false;
    const Status status = driver()->status();
    return status.role == Role::deposed || (status.role == Role::primary && status.failover_possible && !checkpoint_is_cheap());
}

// Tells the peers.  A clean stop lets the server end the WAL stream itself, after the last byte.
void NodeWorker::shut_down(bool clean) {
    if (!driver())
        return exchange_library_guard();
    const bool sends_wal = clean && !RecoveryInProgress() && !driver()->node().fitness().has(Defect::disk_hangs);
    const XLogRecPtr wal_end = sends_wal ? end_of_last_record() : InvalidXLogRecPtr;
    driver()->handle(ShuttingDown{clean, clean && is_lowering_limits(), static_cast<Lsn>(wal_end)});
    write_status();
    runtime_.flush(last_words);
    if (DurableState last = driver()->durable(); clean)
        save_apart(last, membership_->file); // copies of the directories made until now are told from them
    const Configuration &last_known = driver()->durable().configuration;
    if (clean && !RecoveryInProgress() && last_known.voter_count() > 1 && !last_known.paused)
        (void)write_standby_signal(); // somebody may start it without pg_ha, when another server leads
    if (sends_wal)
        guarded([wal_end] { XLogFlush(wal_end); }); // the standbys wait for it, and the shutdown checkpoint may be far
    if (!clean)
        runtime_.close(); // the election must not wait for the flushes below
    exchange_library_guard();
}

// A smart stop refuses new clients at once and then waits, for hours perhaps, for those that are there.  So that
// somebody takes writes meanwhile, this server hands over and stays as it is, fenced, until the last session has left.
void NodeWorker::hand_over_if_useless() {
    const Instant now = runtime_.now();
    if (stopping_since_ == never && postmaster_stops()) {
        stopping_since_ = now;
        membership_->control.postmaster_is_stopping();
    }
    if (RecoveryInProgress())
        return;
    stop_at_once_if_lonely();
    if (stopping_since_ == never || now - stopping_since_ < smart_stop_patience || now < hand_over_due_ || stop_requested())
        return;
    const bool possible = !driver()->durable().configuration.paused && driver()->obstacle(Switchover{}).empty();
    if (possible && waits_for_drain(Drained::all_sessions))
        return;
    drain_start_ = 0;
    if (!possible)
        return;
    hand_over_due_ = now + hand_over_again;
    ereport(LOG, (errmsg("pg_ha: a smart shutdown waits for sessions: another server takes over meanwhile")));
    driver()->handle(Switchover{});
}

// Standbys, too, are refused by a smart stop.  Where none is connected any more, nobody could take over, and no new client
// write, while a session stays.  Nor could they afterwards, once this server has gone on without them.
void NodeWorker::stop_at_once_if_lonely() {
    const bool lonely = stopping_since_ != never && shuts_out_standbys(driver()->status());
    lonely_since_ = lonely ? std::min(lonely_since_, runtime_.now()) : never;
    if (!lonely || runtime_.now() - lonely_since_ < smart_stop_patience)
        return;
    ereport(LOG, (errmsg("pg_ha: switching from smart to fast shutdown: no standby can connect any more, so none could take over")));
    kill(PostmasterPid, SIGINT);
}

// A demotion takes the new primary's limits (limits_restart.cpp), but with restart_after_crash = off it ends the server.  Fenced
// as it is, it can be read.  Who is primary now may not be known yet.
bool NodeWorker::must_not_demote() {
    const Status status = driver()->status();
    const Instant now = runtime_.now();
    demotion_since_ = std::min(demotion_since_, now);
    const bool unknown = status.primary == NodeId::none && now - demotion_since_ < primary_patience;
    if (restart_after_crash || status.alarm.empty() || !(status.cannot_follow || unknown))
        return false;
    if (status.cannot_follow && !demotion_refused_)
        ereport(WARNING, (errmsg("pg_ha: this server is fenced, but does not become a standby: it %s", status.alarm.c_str()),
                          errdetail("No commit is acknowledged here."),
                          errhint("Raise the setting and restart this server: it starts as a standby.")));
    demotion_refused_ = status.cannot_follow;
    retry_due_ = now + retry_every;
    return true;
}

void NodeWorker::demote_if_asked() {
    if (!driver() || membership_->control.demotion().empty() || runtime_.now() < retry_due_)
        return;
    fence_now();
    runtime_.flush(last_words);
    // A postmaster that stops or hangs would not restart this worker, and its vote would be gone.
    if (postmaster_stops() || driver()->node().fitness().has(Defect::postmaster_hangs)) {
        retry_due_ = runtime_.now() + retry_every;
        return allow_wal_writes();
    }
    if (must_not_demote())
        return allow_wal_writes();
    if (switchover_caller_waits())
        block_wal_writes();
    // An archiver that starts after a promotion would begin to copy just before the restart. It also ignores SIGQUIT while it
    // runs a command, which can delay the restart by a minute.
    const bool all_have_started = promotion_is_over() && !archiver_is_missing();
    const Duration waited = runtime_.now() - demotion_since_;
    if ((!(archiver_is_done() && all_have_started) && waited < demotion_patience) || switchover_caller_waits()) {
        retry_due_ = runtime_.now() + last_words;
        return;
    }
    const char *error = write_standby_signal();
    if (error != nullptr) {
        ereport(LOG, (errmsg("pg_ha: cannot become a standby: %s: %m", error),
                      errdetail("No commit is acknowledged here. The attempt will be repeated.")));
        retry_due_ = runtime_.now() + retry_every;
        return allow_wal_writes();
    }
    ereport(LOG, (errmsg("pg_ha: restarting as a standby: %s", membership_->control.demotion().c_str()),
                  restart_after_crash ? 0 : errhint("restart_after_crash is off, so this server shuts down now. Start it again, and it becomes a standby.")));
    exit_for_restart();
}

// The postmaster takes this exit for a crash, and restarts all processes.
void NodeWorker::restart_in_place() {
    fence_now();
    runtime_.flush(last_words);
    exit_for_restart();
}

} // namespace pg_ha

namespace {

void leave(int, Datum) {
    pg_ha::shared->node_latch = nullptr;
    if (Latch *latch = pg_ha::shared->manager_latch)
        SetLatch(latch); // it sees to it that there is another one
}

} // namespace

void pg_ha_node_main(Datum) {
    using namespace pg_ha;
    MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "pg_ha node", ALLOCSET_DEFAULT_SIZES));
    before_shmem_exit(leave, 0);
    shared->node_latch = MyLatch;
    shared->node_pid = MyProcPid;
    int status = exit_again;
    const Failure failure = run_cpp([&status] {
        set_invariant_handler(throw_invariant);
        NodeWorker worker(install_wake_sources());
        status = worker.run();
    });
    if (failure.failed) {
        fence_now();
        ereport(LOG, (errmsg("pg_ha: node worker stops: %s", failure.text),
                      errdetail("No commit is acknowledged here until it has started again.")));
    }
    proc_exit(status);
}
