// SPDX-License-Identifier: PostgreSQL
//
// The manager worker does what may be slow, so that the node worker never waits: it keeps
// synchronous_standby_names at the value the node worker asked for, on primary and standby alike, and the
// slots that hold WAL for the other members (retention.cpp), sees how far a rejoin is (rejoin_watch.cpp) and which
// timelines the WAL archive has (archive_watch.cpp), and ends what clients should not wait for any longer
// (waiting_commits.cpp).
//
// ALTER SYSTEM (by others: refused, statements.cpp) sets it to nothing in postgresql.auto.conf, which overrides what
// postgresql.conf says; each process that reads this puts in the value that is wanted (sync_rule.cpp).  The order is: write
// the file, make the processes read it, wait until the value is in effect (sync_rule.cpp says what that means), then answer
// by copying the version and setting the node worker's latch.  Nothing is answered on hope: a walsender that hangs with
// the old value delays the answer for as long as it lives.
//
// It must not exit on an error: a failed write is tried again.  It is plain C in C++: no object with
// a destructor lives across a call that may raise.
#include "archive_watch.hpp"
#include "config/config.hpp"
#include "shared/backup_state.hpp"
#include "shared/compat.hpp"
#include "first_checkpoint.hpp"
#include "history_archiving.hpp"
#include "probes/catalog_scan.hpp"
#include "probes/own_login.hpp"
#include "readiness/members_login.hpp"
#include "readiness/readiness.hpp"
#include "rejoin_watch.hpp"
#include "retention.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "shared/workers.hpp"
#include "stream/sync_rule.hpp"
#include "waiting_commits.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/syncrep.h"
#include "storage/ipc.h"
#include "utils/guc.h"
}

#include <algorithm>
#include <csignal>

namespace pg_ha {

namespace {

constexpr uint64 ms = UINT64CONST(1000000);
constexpr uint64 signal_again_after = 1000 * ms; // a signal may get lost in a process that just starts
constexpr uint64 write_again_after = 1000 * ms;  // after a failed or fruitless write; doubled each time
constexpr int write_again_doublings = 6;         // up to about a minute
constexpr uint64 complain_after = 10000 * ms;    // not in effect for so long
constexpr uint64 complain_every = 60000 * ms;
constexpr long poll_ms = 5;        // while waiting for the last step of a walsender
constexpr long poll_slow_ms = 100; // when that has lasted longer than a second

struct Rule {
    uint32 version; // of `value`; 0: nothing asked yet
    SyncNames value;
    int writes;   // in a row that did not bring the value
    uint64 since; // file written, or first looked at; reports before it don't count
    uint64 write_tried_at;
    uint64 signalled_at;
    uint64 complained_at;
};

Rule rule;

// Copies what the node worker wants now; false: nothing, or it is writing at this moment.
bool read_wanted() {
    SyncNames value;
    const uint32 version = shared->sync_wanted.read(&value);
    if (version == 0 || version == rule.version)
        return version != 0;
    memcpy(rule.value, value, sizeof(value));
    rule.version = version;
    rule.writes = 0;
    rule.since = 0; // this process may have read it already, by a signal that was for the one before; others have not
    return true;
}

bool complain_now(uint64 now) {
    if (rule.complained_at != 0 && now - rule.complained_at < complain_every)
        return false;
    rule.complained_at = now;
    return true;
}

// False: the text of the error is in `text`.  One transaction; it takes no xid, so the fence lets it pass.
bool write_setting(char *text, size_t size) {
    MemoryContext caller = CurrentMemoryContext;
    volatile bool written = false;
    PG_TRY();
    {
        SetCurrentStatementStartTimestamp();
        StartTransactionCommand();
        allow_alter_system_here();
        AlterSystemSetConfigFile(make_alter_system("synchronous_standby_names", ""));
        CommitTransactionCommand();
        written = true;
    }
    PG_CATCH();
    {
        MemoryContextSwitchTo(caller);
        ErrorData *error = CopyErrorData();
        FlushErrorState();
        AbortCurrentTransaction();
        strlcpy(text, error->message, size);
        FreeErrorData(error);
    }
    PG_END_TRY();
    MemoryContextSwitchTo(caller);
    return written;
}

void signal_readers(uint64 now) {
    kill(PostmasterPid, SIGHUP);
    sync_rule_signal_walsenders();
    rule.signalled_at = now;
}

bool setting_is_right() {
    return strcmp(SyncRepStandbyNames ? SyncRepStandbyNames : "", rule.value) == 0 && !sync_rule_foreign();
}

// Writes the setting.  Returns how long to wait before looking again.  Several writes in a row that
// bring nothing mean a file system that refuses, or a server command line that overrides the file.
long change_setting(uint64 now) {
    if (rule.writes > 0) {
        uint64 waited = now - rule.write_tried_at;
        if (waited < write_again_after << Min(rule.writes - 1, write_again_doublings))
            return waited < write_again_after ? poll_ms : poll_slow_ms;
    }
    rule.writes++;
    rule.write_tried_at = now;
    char text[256];
    if (!write_setting(text, sizeof(text))) {
        signal_readers(now); // after the first time the file says what it should: a full disk shall not hold commits up
        if (rule.writes > 1 && complain_now(now))
            ereport(LOG, (errmsg("could not set synchronous_standby_names to \"%s\": %s", rule.value, text),
                          errhint("The current value stays in effect until postgresql.auto.conf can be written.")));
        return poll_slow_ms;
    }
    if (rule.writes > 2 && complain_now(now))
        ereport(LOG, (errmsg("synchronous_standby_names stays \"%s\" instead of \"%s\"",
                             SyncRepStandbyNames ? SyncRepStandbyNames : "", rule.value),
                      errhint("pg_ha manages this setting. Remove it from the server's command line. If the log reports errors in configuration "
                              "files, fix them: until then PostgreSQL applies no change.")));
    rule.since = boot_now_ns();
    signal_readers(rule.since);
    return poll_ms;
}

long wait_for_effect(uint64 now, bool backends_told) {
    int pid = 0;
    rule.writes = 0;
    if (rule.since == 0) { // nobody was told yet, and reports from before may be of an earlier value
        rule.since = now;
        signal_readers(now);
    }
    if (sync_rule_in_effect(rule.value, rule.since, &pid) && backends_told) {
        rule.complained_at = 0;
        pg_atomic_write_u32(&shared->sync_done, rule.version);
        wake_latch(shared->node_latch);
        return idle_ms;
    }
    if (now - rule.signalled_at >= signal_again_after)
        signal_readers(now);
    if (now - rule.since >= complain_after && complain_now(now)) {
        if (pid != 0)
            ereport(LOG, (errmsg("synchronous_standby_names is not yet in effect: walsender %d has not read it", pid)));
        else
            ereport(
                LOG,
                (errmsg(
                    "synchronous_standby_names is not yet in effect: the checkpointer is still reading its settings")));
    }
    return now - rule.since < signal_again_after ? poll_ms : poll_slow_ms;
}

long keep_sync_setting() {
    if (!read_wanted())
        return shared->sync_wanted.version() == 0 ? idle_ms : poll_ms;
    uint64 now = boot_now_ns();
    if (!setting_is_right())
        return change_setting(now);
    const bool backends_told =
        sync_rule_tell_backends(); // again and again: the checkpointer tells them what it read last
    if (pg_atomic_read_u32(&shared->sync_done) == rule.version) {
        rule.writes = 0;
        return idle_ms;
    }
    return wait_for_effect(now, backends_told);
}

constexpr long node_missing_ms = 1000;

void leave(int, Datum) {
    shared->manager_latch = nullptr;
}

} // namespace

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_manager_main(Datum);

void pg_ha_manager_main(Datum) {
    using namespace pg_ha;
    pqsignal(SIGINT, PG_SIG_IGN); // there is no query to cancel, and the default would end the worker
    accept_worker_signals();
    BackgroundWorkerInitializeConnection(nullptr, nullptr, 0); // shared catalogs only; also takes part in barriers
    lift_transaction_timeout();
    before_shmem_exit(leave, 0);
    shared->manager_latch = MyLatch;
    while (!ShutdownRequestPending) {
        long timeout = pace_first_checkpoint();
        timeout = std::min(timeout, keep_sync_setting());
        timeout = std::min(timeout, keep_slots());
        timeout = std::min(timeout, watch_rejoins());
        timeout = std::min(timeout, end_waiting_commits());
        timeout = std::min(timeout, watch_archive());
        timeout = std::min(timeout, archive_histories());
        timeout = std::min(timeout, scan_catalogs());
        timeout = std::min(timeout, schedule_own_login());
        timeout = std::min(timeout, config::keep_worker());
        timeout = std::min(timeout, readiness::schedule_checks());
        timeout = std::min(timeout, readiness::schedule_login_repair());
        forward_backup_note();
        if (!shared->node_latch) {
            remind_postmaster();
            timeout = std::min(timeout, node_missing_ms);
        }
        sleep_on_latch(timeout);
        reload_if_requested();
    }
    finish_stop_despite_waiting_commits();
    proc_exit(1); // 1: start again if somebody terminated us; at a stop the postmaster does not
}
