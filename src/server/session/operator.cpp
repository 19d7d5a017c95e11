// SPDX-License-Identifier: PostgreSQL
//
// ha_switchover(), ha_request_switchover(), ha_switchover_check(), ha_pause(), ha_resume(), ha_remove_member(): what operators ask of a cluster that works.
// The core decides whether it can be done and carries it out (src/core/node_operator.cpp); this file carries
// the request to the node worker and waits until the outcome can be seen.
//
// Never says that something was done that the cluster's record, or the server's role, does not show.
#include "shared/compat.hpp"
#include "fenced_session.hpp"
#include "orders.hpp"
#include "reservations.hpp"
#include "shared/drain.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/lock_holders.hpp"
#include "shared/refusal.hpp"
#include "shared/sessions.hpp"
#include "spi.hpp"
#include "switchover_preparation.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/htup_details.h"
#include "fmgr.h"
#include "funcapi.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
}

#include <utility>

namespace pg_ha {

namespace {

// Flushed WAL may end within a record that nobody waits for; no standby can replay that, and on an idle server the rest
// of it is not flushed for a long time.
void end_wal_on_a_record() { XLogFlush(log_empty_message("pg_ha")); }

// The restart as a standby would take the caller's answer away. A caller that is gone delays it only briefly.
void delay_restart(uint64 milliseconds = 1000) { pg_atomic_write_u64(&session_table->no_restart_until_ns, boot_now_ns() + milliseconds * 1000000); }

const pg_ha::Snapshot *next_snapshot(const pg_ha::Snapshot *last) {
    pfree(const_cast<pg_ha::Snapshot *>(last));
    delay_restart();
    nap();
    return look_at_snapshot();
}

// Returns the snapshot after the election, after the wait for it has ended, or after the switchover was given up.
const pg_ha::Snapshot *hand_over(const char *target) {
    spare_this_request();
    end_wal_on_a_record();
    delay_restart();
    const Reply reply = ask_node_worker(mailbox::Switchover{target});
    refuse_if_told(reply, "cannot switch over");
    XLogFlush(pg_atomic_read_u64(&session_table->newest_commit)); // sooner than the WAL writer
    const pg_ha::Snapshot *after = wait_until(reply, "the switchover", [](const pg_ha::Snapshot *s, const void *) {
        delay_restart();
        return strcmp(s->role, "primary") != 0 || !s->handing_over;
    });
    // The core limits this wait.
    while (after->valid && after->awaits_successor)
        after = next_snapshot(after);
    return after;
}

// This server has resigned.
void require_election_of(const char *target, const pg_ha::Snapshot *after) {
    if (!after->valid || after->primary_name[0] == '\0')
        ereport(ERROR, (errcode(errcode_order_unfinished),
                        errmsg("this server has stepped down, but no successor has been elected yet"),
                        errdetail("The successor, or a voter that it needs, has failed during the switchover."),
                        errhint("The election continues. Check ha_cluster on another member.")));
    if (target != nullptr && strcmp(after->primary_name, target) != 0)
        ereport(ERROR, (errcode(errcode_order_unfinished),
                        errmsg("%s was elected instead of %s", after->primary_name, target),
                        errhint("SELECT * FROM ha_events there shows why. Repeat the switchover there if necessary.")));
}

bool leads_as(const pg_ha::Snapshot *snapshot, const char *name, const char *role) {
    const MemberRow *member = snapshot->valid ? member_called(snapshot, name) : nullptr;
    return member != nullptr && member->is_primary && strcmp(member->role, role) == 0 && strcmp(member->liveness, "unreachable") != 0;
}

bool caller_is_routed() { return pg_atomic_read_u32(&own_session_slot()->routed_pid) != 0; }

// A router closes this connection once it has the answer and knows the new primary. A direct caller gives no such sign.
void delay_restart_for_answer() {
    if (!caller_is_routed())
        return delay_restart(20);
    delay_restart();
    on_shmem_exit([](int, Datum) { delay_restart(0); }, 0);
}

// The winner limits this wait: it resigns if its promotion is refused or makes no progress.
void require_promotion(const pg_ha::Snapshot *after) {
    const char *winner = pstrdup(after->primary_name);
    if (caller_is_routed()) {
        ereport(NOTICE, (errmsg("%s was elected, but a routed session cannot wait for its promotion", winner),
                         errhint("SELECT * FROM ha_primary() shows the outcome.")));
        return;
    }
    while (leads_as(after, winner, "promoting"))
        after = next_snapshot(after);
    if (!leads_as(after, winner, "primary"))
        ereport(ERROR, (errcode(errcode_order_unfinished), errmsg("%s was elected, but has not become the primary", winner),
                        errdetail("Its promotion has failed, or it is unreachable. This server has stepped down."),
                        errhint("Another election follows. SELECT * FROM ha_events on %s shows why.", winner)));
}

void end_drain_on_error(int, Datum) { end_drain(); }

// Without a drain, no transaction is short enough to finish.
Holders holders_to_wait_for() { return guc_drain_timeout_ms > 0 ? Holders::long_running : Holders::all; }

// Returns why a lock holder stands in the way of a switchover, or null.
const char *obstacle_of_lock_holders(Holders holders) {
    CarryObstacle obstacle = CarryObstacle::none;
    const SessionSlot *holder = guc_end_lock_holders ? nullptr : find_blocking_holder(holders, &obstacle);
    if (holder == nullptr)
        return nullptr;
    return psprintf("%s holds locks that a switchover cannot carry: %s", name_of_holder(*holder).text, describe_obstacle(obstacle));
}

[[noreturn]] void refuse_for_lock_holder(const char *obstacle) {
    ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot switch over: %s", obstacle),
                    errdetail("Other connections may be working under these locks, and would continue without them."),
                    errhint("If it is a job, try again when it has finished. A process that leads by this lock never releases it: "
                            "end its session with --end-lock-holders of pg_hactl, or SET pg_ha.end_lock_holders = on. "
                            "To exempt only that application from now on, give its role this setting.")));
}

// Row locks refuse no switchover, so this wait ends at the deadline without an error.
void wait_for_row_locks() {
    const TimestampTz began_before = GetCurrentTimestamp();
    const TimestampTz deadline = TimestampTzPlusMilliseconds(began_before, guc_lock_holder_timeout_ms);
    const SessionSlot *holder = find_row_lock_holder(began_before);
    if (holder == nullptr || guc_end_lock_holders || guc_lock_holder_timeout_ms == 0)
        return;
    ereport(NOTICE, (errmsg("the switchover waits, because %s holds row locks", name_of_holder(*holder).text)));
    while (find_row_lock_holder(began_before) != nullptr && GetCurrentTimestamp() < deadline)
        pause_briefly();
}

// No client is held meanwhile, because a holder may be waiting for any other transaction. The wait ends at a moment
// without such holders, or when all of them have been short for as long as a drain takes.
void wait_for_lock_holders() {
    TimestampTz short_since = GetCurrentTimestamp();
    const TimestampTz deadline = TimestampTzPlusMilliseconds(short_since, guc_lock_holder_timeout_ms);
    for (bool has_announced = false; obstacle_of_lock_holders(Holders::all) != nullptr; pause_briefly()) {
        const TimestampTz now = GetCurrentTimestamp();
        if (const char *obstacle = obstacle_of_lock_holders(holders_to_wait_for())) {
            if (now >= deadline)
                refuse_for_lock_holder(obstacle);
            if (!std::exchange(has_announced, true))
                ereport(NOTICE, (errmsg("the switchover waits, because %s", obstacle)));
            short_since = now;
        } else if (now >= deadline || TimestampDifferenceExceeds(short_since, now, departure_timeout_ms())) {
            return;
        }
    }
}

// The reply's detail is the successor's name.
Reply require_successor(const char *target) {
    Reply forecast = ask_node_worker(mailbox::Successor{target});
    if (forecast.text[0] != '\0')
        forecast.said = Said::refused;
    refuse_if_told(forecast, "cannot switch over");
    return forecast;
}

// Returns why a lock holder stands in the way, or null. No session is asked to leave while one does, but an open
// transaction can still take a lock while they leave.
const char *drain_sessions() {
    const TimestampTz since = GetCurrentTimestamp();
    while (transactions_may_finish(Drained::all_sessions, since))
        nap();
    if (const char *obstacle = obstacle_of_lock_holders(Holders::all))
        return obstacle;
    session_table->carries_transactions = cluster_carries_transactions();
    while (drain_waits(Drained::all_sessions, since))
        nap();
    return obstacle_of_lock_holders(Holders::all);
}

// There is only one drain, so that no client is held twice.
const pg_ha::Snapshot *drain_and_hand_over(const char *target, const char *successor) {
    if (!begin_drain())
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot switch over: another switchover or a shutdown has begun"),
                        errhint("Wait for it to finish. SELECT * FROM ha_members shows the state of each member.")));
    const pg_ha::Snapshot *volatile after = nullptr;
    PG_ENSURE_ERROR_CLEANUP(end_drain_on_error, 0);
    {
        if (const char *obstacle = drain_sessions())
            refuse_for_lock_holder(obstacle);
        wait_for_exact_copies(successor); // SQL functions may have consumed changes until now
        after = hand_over(target);
    }
    PG_END_ENSURE_ERROR_CLEANUP(end_drain_on_error, 0);
    end_drain();
    return after;
}

void resume_streams_on_error(int, Datum) { resume_streams(); }

const pg_ha::Snapshot *stop_streams_and_hand_over(const char *target, const char *successor) {
    const pg_ha::Snapshot *volatile after = nullptr;
    PG_ENSURE_ERROR_CLEANUP(resume_streams_on_error, 0);
    {
        stop_streams(successor);
        after = guc_drain_timeout_ms == 0 ? hand_over(target) : drain_and_hand_over(target, successor);
    }
    PG_END_ENSURE_ERROR_CLEANUP(resume_streams_on_error, 0);
    if (strcmp(after->role, "primary") == 0)
        resume_streams();
    return after;
}

// A switchover that would be refused holds no transaction up. It is not tried either: it might succeed without a drain.
const pg_ha::Snapshot *switch_over_when_possible(const char *target) {
    wait_for_reservations(InvalidOid, reserved_locks | reserved_notifications | reserved_tables); // they last for one change of primary
    const Reply forecast = require_successor(target);
    const char *warm = warm_before_switchover(forecast, target == nullptr);
    const char *successor = warm != nullptr ? warm : forecast.detail;
    const bool has_slots = copy_slots_before_switchover(successor);
    const bool is_prepared = checkpoint_before_switchover(successor);
    wait_for_row_locks();
    wait_for_lock_holders();
    // Among equal standbys, the core would choose the one that happens to be ahead by now.
    if ((warm != nullptr || is_prepared || has_slots) && ask_node_worker(mailbox::Successor{successor}).text[0] == '\0')
        target = successor;
    successor = require_successor(target).detail;
    report_lost_slots(slots_missing_on(successor));
    return stop_streams_and_hand_over(target, successor);
}

Datum set_paused(bool paused) {
    require_primary(require_membership());
    const Reply reply = ask_node_worker(mailbox::Pause{paused});
    refuse_if_told(reply, paused ? "cannot pause elections" : "cannot resume elections");
    wait_until(
        reply, paused ? "the pause" : "the end of the pause",
        [](const pg_ha::Snapshot *s, const void *wanted) { return s->paused == *static_cast<const bool *>(wanted) && s->configuration_in_force; }, &paused);
    return CStringGetTextDatum(paused ? "elections are paused" : "elections go on");
}

} // namespace

} // namespace pg_ha

extern "C" {
PG_FUNCTION_INFO_V1(ha_switchover);
PG_FUNCTION_INFO_V1(ha_request_switchover);
PG_FUNCTION_INFO_V1(ha_switchover_check);
PG_FUNCTION_INFO_V1(ha_pause);
PG_FUNCTION_INFO_V1(ha_resume);
PG_FUNCTION_INFO_V1(ha_remove_member);
}

// The session's own server restarts as a standby some milliseconds later: the answer leaves before.
Datum ha_switchover(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *target = PG_ARGISNULL(0) ? nullptr : text_to_cstring(PG_GETARG_TEXT_PP(0));
    const pg_ha::Snapshot *before = require_membership();
    if (target)
        require_member(before, target);
    require_primary(before);
    const pg_ha::Snapshot *after = switch_over_when_possible(target);
    if (strcmp(after->role, "primary") == 0)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("%s", after->reason),
                        errhint("Nothing has been changed. SELECT * FROM ha_members shows the lag of each standby.")));
    require_election_of(target, after);
    require_promotion(after);
    delay_restart_for_answer();
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("handed over in term %u: this server becomes a standby", before->term)));
}

Datum ha_request_switchover(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *guard = psprintf("%s.ha_switchover(text)", extension_schema(fcinfo));
    if (!DatumGetBool(DirectFunctionCall2(has_function_privilege_name, CStringGetTextDatum(guard), CStringGetTextDatum("EXECUTE"))))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for function ha_switchover")));
    const pg_ha::Snapshot *before = require_membership();
    if (strcmp(before->role, "primary") == 0)
        return ha_switchover(fcinfo);
    const char *target = PG_ARGISNULL(0) ? nullptr : text_to_cstring(PG_GETARG_TEXT_PP(0));
    if (target)
        require_member(before, target);
    if (before->primary_name[0] == '\0')
        require_primary(before);
    report_lost_slots(before->slots_at_risk);
    refuse_if_told(ask_node_worker(mailbox::RelayedSwitchover{target, guc_end_lock_holders}), "cannot switch over");
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s has begun to switch over", before->primary_name)));
}

Datum ha_switchover_check(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *target = PG_ARGISNULL(0) ? nullptr : text_to_cstring(PG_GETARG_TEXT_PP(0));
    const pg_ha::Snapshot *now = require_membership();
    if (target)
        require_member(now, target);
    require_primary(now);
    const Reply reply = ask_node_worker(mailbox::Successor{target});
    TupleDesc description;
    if (get_call_result_type(fcinfo, nullptr, &description) != TYPEFUNC_COMPOSITE)
        elog(ERROR, "return type must be a row type");
    const char *obstacle = reply.text[0] != '\0' ? reply.text : obstacle_of_lock_holders(holders_to_wait_for());
    const Datum values[] = {CStringGetTextDatum(reply.detail), CStringGetTextDatum(obstacle ? obstacle : "")};
    const bool nulls[] = {reply.detail[0] == '\0', obstacle == nullptr};
    PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(description), const_cast<Datum *>(values), const_cast<bool *>(nulls))));
}

Datum ha_pause(PG_FUNCTION_ARGS) { return pg_ha::set_paused(true); }
Datum ha_resume(PG_FUNCTION_ARGS) { return pg_ha::set_paused(false); }

Datum ha_remove_member(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
    const pg_ha::Snapshot *before = require_membership();
    require_primary(before);
    require_member(before, name);
    const MemberRow *gone = member_called(before, name); // another server of that name may be waiting to take its place
    const Reply reply = ask_node_worker(mailbox::Removal{name});
    refuse_if_told(reply, "cannot remove the member");
    wait_until(
        reply, "the removal", [](const pg_ha::Snapshot *s, const void *wanted) {
            const auto *member = static_cast<const MemberRow *>(wanted);
            const MemberRow *now = member_called(s, member->name);
            return (!now || now->id != member->id) && s->configuration_in_force;
        },
        gone);
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s is no member any more", name)));
}
