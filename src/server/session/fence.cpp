// SPDX-License-Identifier: PostgreSQL
//
// The commit fence.  A writing transaction may commit only while this node holds the lease, and its
// COMMIT may be answered only if the lease still holds and, in synchronous mode, the quorum has
// the commit record.  Time itself fences: no worker has to run for a lease to end.
//
// Two looks per writing transaction, one clock reading each; a transaction that only reads pays for the first.
//  1. Before (PRE_COMMIT, PRE_PREPARE, and before COMMIT PREPARED and ROLLBACK PREPARED): wait
//     pg_ha.fence_wait for the lease, then ERROR 25006, which rolls back.
//  2. After the commit record and the wait for the standbys (COMMIT, PREPARE): nothing can be undone and
//     an ERROR would be a PANIC, so after pg_ha.fence_wait the connection is closed without an answer, by the same flags
//     that PostgreSQL's own synchronous wait uses.  The client does not know the outcome, which is
//     the truth.  This also closes the stock leak that a cancelled wait is answered as a commit.
//
// The second look goes by the write quorum that the node worker has confirmed, never by what a file
// says: if that wants standbys and the record is not confirmed, it does not matter why nobody waited.
//
// Nothing switches this off, superusers included.  Single-user mode is not fenced: there is no
// cluster to be split from, and recovery by hand needs it.  Autovacuum answers nobody and passes.
#include "fence.hpp"
#include "cancelled_wait.hpp"
#include "core/planted.hpp"
#include "fenced_session.hpp"

#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/refusal.hpp"
#include "shared/shmem.hpp"
#include "shared/wal_files.hpp"
#include "shared/watermark.hpp"

#include <string_view>

extern "C" {
#include "access/xlog.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "replication/syncrep.h"
#include "replication/walsender_private.h"
#include "storage/latch.h"
#include "storage/pmsignal.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

namespace {

// Of the transaction that is ending; set before its record is written, used after it.
struct Ending {
    bool lease_wanted;      // looked at although it has no xid
    bool has_read;          // data under pg_ha.fence_reads, which needs only the first look
    bool may_draw;          // sequence values, without a call of nextval()
    bool wrote;             // WAL, before the first look
    int64 records;          // of WAL that this process had written by then
    bool confirm;           // the quorum has to confirm its record
    uint64 begun_ns;        // the first look at the lease, if it will wait for that; 0: not
    bool unprotected;       // it waits for less than a flush on the quorum
    bool prepared_finished; // it has carried out COMMIT PREPARED or ROLLBACK PREPARED
    bool prepared_committed;
    XLogRecPtr prepared_end; // end of that record, if the quorum has to confirm it
};
Ending ending;
LastCommit last_commit;

// remote_apply waits for the replay of commit records only, not for that of PREPARE or ROLLBACK PREPARED.
XLogRecPtr confirmed_by_quorum(bool commit) {
    const bool apply = commit && synchronous_commit == SYNCHRONOUS_COMMIT_REMOTE_APPLY;
    return apply ? reinterpret_cast<volatile WalSndCtlData *>(WalSndCtl)->lsn[SYNC_REP_WAIT_APPLY] : flushed_by_quorum();
}

void check_protected() {
    if (!guc_require_synchronous_commit)
        return;
    ereport(ERROR,
            (errcode(errcode_commit_not_synchronous),
             errmsg("synchronous_commit = %s is not allowed in this cluster",
                    GetConfigOption("synchronous_commit", false, false)),
             errdetail("A commit that is answered before the quorum has flushed it can be lost in a failover."),
             errhint("Set synchronous_commit to on or remote_apply; pg_ha.require_synchronous_commit is on.")));
}

// These workers answer no client, and the next primary repeats their lost commits, except a row in the history. They must not
// wait for a standby: none may be able to log in before the repair is visible, and the update of the extension locks ha_members.
bool repeats_lost_commits() {
    const std::string_view worker = MyBgworkerEntry != nullptr ? MyBgworkerEntry->bgw_function_name : "";
    return worker == "pg_ha_login_repair_main" || worker == "pg_ha_config_main";
}

// A session that asks for less than a flush on the standbys leaves the promise; it is counted or refused.
void judge_session() {
    bool synchronous = synchronous_commit >= SYNCHRONOUS_COMMIT_REMOTE_FLUSH;
    ending.confirm = synchronous;
    ending.unprotected = !synchronous && shared->fence.wants_standbys() && !repeats_lost_commits();
}

void begin_ending() {
    judge_session();
    if (ending.unprotected)
        check_protected();
    if (!ending.confirm || !shared->fence.wants_standbys())
        return;
    guard_wait();
    ending.begun_ns = lease_looked_ns();
}

// A lease that comes back is one of the same term, so the commit is part of this primary's history and can
// be answered after all: after a short loss of quorum the standbys often confirm before the lease is
// renewed.  Nothing in here may raise.
bool lease_returns() {
    uint64 end = boot_now_ns() + static_cast<uint64>(fence_wait_ms()) * UINT64CONST(1000000);
    while (!lease_holds()) {
        if (ProcDiePending || QueryCancelPending || client_was_let_go() || boot_now_ns() >= end || !PostmasterIsAlive())
            return false;
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH, 5, PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
    }
    return true;
}

// From one look at the lease to the other, which have read the clock: the local disk counts, as for the client.
void count_confirmed() {
    if (ending.begun_ns == 0)
        return;
    pg_atomic_fetch_add_u64(&shared->confirmed_commits, 1);
    pg_atomic_fetch_add_u64(&shared->confirmed_commits_ns, lease_looked_ns() - ending.begun_ns);
}

// `end`: up to where the quorum must have confirmed; invalid: nothing to confirm.
[[gnu::hot]] void check_after(bool commit, const char *what, XLogRecPtr end) {
    bool unconfirmed = !XLogRecPtrIsInvalid(end) && shared->fence.wants_standbys() && confirmed_by_quorum(commit) < end;
    if (!unconfirmed && !RecoveryInProgress()) // it may wait for the disk, so it comes before the last check of the lease
        watermark_cover_commit(end, !XLogRecPtrIsInvalid(end) && shared->fence.wants_standbys() && lease_holds());
    bool answered = !unconfirmed && (lease_holds() || lease_returns());
    bool let_go = end_wait_guard();
    if (answered)
        count_confirmed();
    if ((answered && !let_go) || planted(Bug::last_check_off))
        return;
    pg_atomic_fetch_add_u64(&shared->refused_commits, 1);
    whereToSendOutput = DestNone;
    ProcDiePending = true;
    InterruptPending = true;
    ereport(LOG, (errmsg("closing the connection instead of answering %s", what),
                  unconfirmed
                      ? errdetail("The transaction is durable here, but the quorum has not confirmed %X/%X.",
                                  static_cast<uint32>(end >> 32), static_cast<uint32>(end))
                  : let_go
                      ? errdetail("The session was cancelled or terminated while it waited for the standbys, which have confirmed it since.")
                      : errdetail("The lease ended while the transaction was being made durable.")));
}

void count_unprotected() {
    if (ending.unprotected)
        pg_atomic_fetch_add_u64(&shared->unprotected_commits, 1);
}

void before_commit() {
    ending.wrote = XactLastRecEnd != InvalidXLogRecPtr;
    ending.records = pgWalUsage.wal_records;
    bool has_xid = TransactionIdIsValid(GetTopTransactionIdIfAny());
    if ((!has_xid && !commit_needs_lease()) || ending.prepared_finished || !fence_applies())
        return;
    refuse_write_without_lease("commit");
    ending.lease_wanted = ending.lease_wanted || has_xid;
    if (has_xid && ending.wrote)
        begin_ending();
}

// PostgreSQL waits for the standbys only if a transaction with an xid wrote WAL before its commit record: one that
// only took an xid, or wrote temporary tables, is never confirmed and loses nothing.  Other extensions may write, and
// take the xid, in callbacks that run after ours (Citus does), so what counts is what was written in the end.
bool waited_for_standbys() {
    return ending.wrote || pgWalUsage.wal_records > ending.records + 1; // 1: the commit record
}

const char *finished_by() {
    if (!ending.prepared_finished)
        return "COMMIT";
    return ending.prepared_committed ? "COMMIT PREPARED" : "ROLLBACK PREPARED";
}

void after_commit() {
    bool has_xid = TransactionIdIsValid(GetTopTransactionIdIfAny());
    if (ending.lease_wanted || ending.prepared_finished || (has_xid && fence_applies())) {
        bool own_record = has_xid && waited_for_standbys();
        if (own_record) {
            judge_session();
            last_commit = {XactLastCommitEnd, synchronous_commit > SYNCHRONOUS_COMMIT_OFF};
        }
        bool commit = own_record || !ending.prepared_finished || ending.prepared_committed;
        XLogRecPtr own_end = ending.confirm ? XactLastCommitEnd : InvalidXLogRecPtr;
        check_after(commit, finished_by(), own_record ? own_end : ending.prepared_end);
        count_unprotected();
    }
    ending = {};
}

void before_prepare() {
    if (!fence_applies())
        return;
    refuse_write_without_lease("prepare the transaction");
    ending.lease_wanted = true;
    begin_ending();
}

// PostgreSQL has forgotten where the record ended, and a standby may have flushed up to a page boundary
// inside it, so the length is read back.
void after_prepare() {
    if (ending.lease_wanted) {
        last_commit = {ProcLastRecPtr + 1, true};
        check_after(false, "PREPARE TRANSACTION",
                    ending.confirm && shared->fence.wants_standbys() ? end_of_record(ProcLastRecPtr) : InvalidXLogRecPtr);
        count_unprotected();
    }
    ending = {};
}

} // namespace

[[gnu::hot]] bool fence_applies() {
    return IsUnderPostmaster && shared && shared->fence.is_armed() && MyBackendType != B_AUTOVAC_WORKER;
}

LastCommit fence_last_commit() { return last_commit; }

void fence_this_transaction() {
    ending.lease_wanted = true;
}

[[gnu::hot]] void fence_this_read() { ending.has_read = true; }

[[gnu::hot]] bool commit_needs_lease() { return ending.lease_wanted || ending.has_read; }

[[gnu::hot]] void expect_sequence_values() { ending.may_draw = true; }

[[gnu::hot]] bool may_have_sequence_values() { return ending.lease_wanted || ending.may_draw; }

void fence_finishing_prepared(bool commits) {
    if (IsTransactionBlock() || IsSubTransaction())
        return; // PostgreSQL refuses it there, and the transaction around it may go on
    // A transaction manager takes an error for the outcome, and tells it to nobody again.  After a lost connection it asks.
    refuse_without_lease(commits ? "execute COMMIT PREPARED" : "execute ROLLBACK PREPARED", FATAL, ERRCODE_CONNECTION_FAILURE);
    begin_ending();
}

// An answered ROLLBACK PREPARED must last as well: nobody would ever finish the transaction on the next primary.
void fence_prepared_finished(bool committed) {
    ending.prepared_finished = true;
    ending.prepared_committed = committed;
    last_commit = {XactLastRecEnd, true};
    ending.prepared_end = ending.confirm ? XactLastRecEnd : InvalidXLogRecPtr;
}

[[gnu::hot]] void fence_transaction_event(XactEvent event) {
    switch (event) {
    case XACT_EVENT_PRE_COMMIT:
        before_commit();
        break;
    case XACT_EVENT_COMMIT:
        after_commit();
        break;
    case XACT_EVENT_PRE_PREPARE:
        before_prepare();
        break;
    case XACT_EVENT_PREPARE:
        after_prepare();
        break;
    case XACT_EVENT_ABORT:
        (void)end_wait_guard();
        ending = {};
        break;
    case XACT_EVENT_PARALLEL_PRE_COMMIT:
    case XACT_EVENT_PARALLEL_COMMIT:
    case XACT_EVENT_PARALLEL_ABORT:
        break; // the leader commits
    }
}

} // namespace pg_ha
