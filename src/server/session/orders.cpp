// SPDX-License-Identifier: PostgreSQL
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "orders.hpp"

#include "shared/errcodes.hpp"

extern "C" {
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

namespace {

constexpr uint64 answer_within_ns = UINT64CONST(10000000000);
constexpr long poll_ms = 10;
constexpr uint64 done_within_ns = UINT64CONST(10000000000);

// Never 0, which means that there is no request.
uint32 next_request() { return pg_atomic_fetch_add_u32(&shared->desk.numbers, 1) % PG_INT32_MAX + 1; }

bool is_taken(uint32 request) { return pg_atomic_read_u32(&shared->desk.request) != request; }
bool is_answered(uint32 request) { return pg_atomic_read_u32(&shared->desk.answered) == request; }

void doze() {
    (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, poll_ms, PG_WAIT_EXTENSION);
    ResetLatch(MyLatch);
}

// False: not within 10 s.
bool wait_for(bool (*condition)(uint32), uint32 request, bool interruptible = true) {
    for (const uint64 end = boot_now_ns() + answer_within_ns; !condition(request); doze()) {
        if (boot_now_ns() >= end)
            return false;
        if (interruptible)
            CHECK_FOR_INTERRUPTS();
        wake_latch(shared->node_latch);
    }
    pg_read_barrier();
    return true;
}

// False: it is too late.
bool take_back(uint32 request) { return pg_atomic_compare_exchange_u32(&shared->desk.request, &request, 0); }

// The answer has been read before the next session can cause another.
void free_desk() {
    pg_memory_barrier();
    pg_atomic_write_u32(&shared->desk.busy, 0);
}

// The session is cancelled, or ends.
void give_up(int, Datum given) {
    const uint32 request = DatumGetUInt32(given);
    const bool made = !take_back(request) && std::holds_alternative<mailbox::Bootstrap>(shared->desk.command) &&
                      wait_for(is_answered, request, false) && shared->desk.said == Said::begun;
    free_desk();
    if (made) // after the desk is free: a second interrupt may end this function here
        ereport(WARNING, (errmsg("the cluster was created despite the interruption"), errhint("SELECT * FROM ha_cluster shows it.")));
}

// The texts are copied while they are ours.
void hear(uint32 request, Reply *reply) {
    if (!wait_for(is_answered, request))
        return;
    reply->said = shared->desk.said;
    reply->detail = pstrdup(shared->desk.detail);
    reply->text = pstrdup(shared->desk.text);
    make_readable(reply->detail);
    make_readable(reply->text);
}

[[noreturn]] void report_silence(bool taken) {
    if (taken)
        ereport(ERROR, (errcode(errcode_node_worker_silent), errmsg("the node worker accepted the request, but did not answer"),
                        errhint("The outcome is unknown. SELECT * FROM ha_cluster shows it.")));
    const Snapshot *snapshot = look_at_snapshot();
    ereport(ERROR, (errcode(errcode_node_worker_silent), errmsg("the node worker did not answer within 10 s"),
                    snapshot->valid && snapshot->reason[0] != '\0' ? errdetail("Its last status was: %s", snapshot->reason) : 0,
                    errhint("Nothing has been changed. The server log shows why the node worker does not run.")));
}

} // namespace

void pause_briefly() { sleep_on_latch(poll_ms); }

Snapshot *look_at_snapshot() {
    Snapshot *snapshot = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    read_snapshot(snapshot);
    return snapshot;
}

const MemberRow *member_called(const Snapshot *snapshot, const char *name) {
    for (int i = 0; i < snapshot->member_count; i++)
        if (strcmp(snapshot->members[i].name, name) == 0)
            return &snapshot->members[i];
    return nullptr;
}

const Snapshot *require_membership() {
    require_library();
    if (is_follower())
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this server follows another site"),
                        errhint("It becomes a member of a cluster with \"pg_hactl promote\".")));
    const Snapshot *snapshot = look_at_snapshot();
    if (!snapshot->valid || snapshot->cluster_id[0] == '\0')
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this server is not a member of a cluster"),
                        snapshot->valid && snapshot->reason[0] != '\0' ? errdetail("%s.", snapshot->reason) : 0,
                        errhint("SELECT * FROM ha_cluster shows what it waits for.")));
    return snapshot;
}

Reply ask_node_worker(const Ask &command) {
    uint32 free = 0;
    if (!pg_atomic_compare_exchange_u32(&shared->desk.busy, &free, 1))
        ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE),
                        errmsg(std::holds_alternative<mailbox::Bootstrap>(command) ? "another session is calling ha_bootstrap()"
                                                                                   : "another session is running a pg_ha command")));
    const uint32 request = next_request();
    volatile bool taken = false;
    Reply reply = {Said::pending, nullptr, nullptr, boot_now_ns()};
    PG_ENSURE_ERROR_CLEANUP(give_up, UInt32GetDatum(request));
    {
        shared->desk.command = command;
        pg_write_barrier();
        pg_atomic_write_u32(&shared->desk.request, request);
        taken = wait_for(is_taken, request) || !take_back(request);
        if (taken)
            hear(request, &reply);
    }
    PG_END_ENSURE_ERROR_CLEANUP(give_up, UInt32GetDatum(request));
    free_desk();
    if (reply.said == Said::pending)
        report_silence(taken);
    return reply;
}

void require_primary(const Snapshot *snapshot) {
    if (strcmp(snapshot->role, "primary") == 0)
        return;
    ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this server is not the primary"),
                    snapshot->primary_name[0] != '\0'
                        ? errhint("Call it on \"%s\": host %s, port %d.", snapshot->primary_name, snapshot->primary_host, snapshot->primary_port)
                        : errhint("SELECT * FROM ha_cluster shows why there is no primary.")));
}

void require_member(const Snapshot *snapshot, const char *name) {
    if (!member_called(snapshot, name))
        ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("no member of the cluster is called \"%s\"", name),
                        errhint("SELECT name FROM ha_members lists them.")));
}

void refuse_if_told(const Reply &reply, const char *what) {
    if (reply.said == Said::refused)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("%s: %s", what, reply.text),
                        errhint("Nothing has been changed. SELECT * FROM ha_members shows the state of each member.")));
}

const Snapshot *wait_until(const Reply &reply, const char *what, Condition condition, const void *wanted) {
    const uint64 end = reply.asked_ns + done_within_ns;
    for (;;) {
        Snapshot *snapshot = look_at_snapshot();
        if (snapshot->valid && snapshot->taken_ns >= reply.asked_ns && condition(snapshot, wanted))
            return snapshot;
        const bool primary = snapshot->valid && strcmp(snapshot->role, "primary") == 0;
        if (boot_now_ns() >= end || !primary)
            ereport(ERROR, (errcode(errcode_order_unfinished),
                            primary ? errmsg("%s has started, but has not finished after 10 s", what)
                                    : errmsg("%s has started, but this server is no longer the primary", what),
                            errdetail("%s.", snapshot->reason),
                            primary ? errhint("It continues as long as this server is the primary. SELECT * FROM ha_events shows each step.")
                                    : errhint("Check ha_cluster on the new primary, and repeat the call there if necessary.")));
        pfree(snapshot);
        pause_briefly();
    }
}

} // namespace pg_ha
