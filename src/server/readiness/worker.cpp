// SPDX-License-Identifier: PostgreSQL
//
// Schedules the checks, and runs them.
#include "readiness.hpp"

#include "archiving.hpp"
#include "connections.hpp"
#include "login_answer.hpp"
#include "next_start.hpp"
#include "profile.hpp"
#include "wraparound.hpp"

#include "config/server.hpp"
#include "probes/check_worker.hpp"
#include "shared/compat.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"

PGDLLEXPORT void pg_ha_readiness_main(Datum);
}

#include <dlfcn.h>
#include <unistd.h>

namespace pg_ha::readiness {

namespace {

constexpr long scheduler_tick_ms = 500;
constexpr uint64 usual_interval_ns = 10 * config::second_ns;

// After a start, a reload, a finding or a first failure. A failover causes reloads, and is over by then.
constexpr uint64 short_interval_ns = 3 * config::second_ns;

// How long checks may be missing before that is a defect. Parallel queries usually end by themselves.
constexpr uint64 slot_timeout_ns = 10 * config::second_ns;
constexpr uint64 transient_timeout_ns = 600 * config::second_ns;

bool library_is_removed() {
    Dl_info library = {};
    return dladdr(reinterpret_cast<void *>(pg_ha_readiness_main), &library) != 0 &&
           access(library.dli_fname, F_OK) != 0 && errno == ENOENT;
}

// No worker can start without the library's file.
void report_removed_library() {
    Round round;
    round.add(Defect::would_not_start, "would not start again: the library pg_ha is no longer installed");
    round.publish();
}

// It reads without a lock, because a wrong answer only delays a report.
bool has_parallel_worker() {
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
        if (const PGPROC &proc = ProcGlobal->allProcs[i]; proc.lockGroupLeader && proc.lockGroupLeader != &proc)
            return true;
    return false;
}

// The second round confirms the first at once, so the member never looks healthy in between.
void report_missing_checks(const char *reason) {
    (void)run_cpp([reason] {
        for (int i = 0; i < 2; i++) {
            Round round;
            round.add(Defect::not_checked, std::string("cannot run its readiness checks: ") + reason);
            round.publish();
        }
    });
}

void note_missing_slot(uint64 since_ns, uint64 now) {
    static uint64 parallel_seen_ns = 0;
    if (has_parallel_worker())
        parallel_seen_ns = now;
    if (now - since_ns > (parallel_seen_ns >= since_ns ? transient_timeout_ns : slot_timeout_ns))
        report_missing_checks("max_worker_processes has no free slot");
}

// The settings are those of the files, since a failover reloads them. They are read before a database can add its own.
void run_checks() {
    const TimestampTz reloaded_at = PgReloadTime;
    {
        const config::Swapped quiet(own_log_level(), FATAL);
        guarded([] { ProcessConfigFile(PGC_SIGHUP); });
    }
    Round round;
    profile_settings(round);
    check_member_logins(round);
    check_routers(round);
    check_archiving(round);
    guarded([] {
        BackgroundWorkerInitializeConnection(config::home_database, nullptr, BGWORKER_BYPASS_ALLOWCONN);
        SetConfigOption("default_transaction_isolation", "read committed", PGC_SUSET, PGC_S_OVERRIDE);
        SetConfigOption("search_path", "pg_catalog", PGC_SUSET, PGC_S_OVERRIDE);
        SetConfigOption("lock_timeout", "0", PGC_SUSET, PGC_S_OVERRIDE);
        SetConfigOption("max_parallel_workers_per_gather", "0", PGC_SUSET, PGC_S_OVERRIDE);
        lift_transaction_timeout();
        SetCurrentStatementStartTimestamp();
        StartTransactionCommand();
    });
    check_login_rules(round, timestamptz_to_time_t(reloaded_at) * USECS_PER_SEC + reloaded_at % USECS_PER_SEC);
    check_wraparound(round);
    check_next_start(round);
    round.publish();
}

} // namespace

void install() { note_files_of_start(); }

long schedule_checks() {
    static BackgroundWorkerHandle *handle = nullptr;
    static uint64 due_ns = UINT64_MAX;
    static uint64 launched_ns = 0;
    static uint64 no_slot_since_ns = UINT64_MAX;
    static TimestampTz reloaded_at = 0;
    static int failures = 0;
    static CheckProgress progress;
    if (!shared->fence.is_armed() || is_follower())
        return scheduler_tick_ms;
    if (collect_worker(&handle)) {
        const ReadinessReport report = newest_report();
        failures = report.taken_ns >= launched_ns ? 0 : failures + 1;
        const bool needs_confirmation = failures == 0 ? report.suspected != 0 : failures == 1;
        due_ns = launched_ns + (needs_confirmation ? short_interval_ns : usual_interval_ns);
        progress = {};
    }
    pid_t pid = 0;
    if (handle != nullptr)
        (void)GetBackgroundWorkerPid(handle, &pid);
    const bool is_late = (handle != nullptr && check_hangs(progress, pid)) || failures > 1;
    pg_atomic_write_u64(&shared->readiness_advanced_ns, is_late ? 0 : boot_now_ns());
    if (handle != nullptr)
        return scheduler_tick_ms;
    const uint64 now = boot_now_ns();
    if (std::exchange(reloaded_at, PgReloadTime) != PgReloadTime)
        due_ns = std::min(due_ns, now + short_interval_ns);
    if (now < due_ns)
        return scheduler_tick_ms;
    if (library_is_removed()) {
        (void)run_cpp(report_removed_library);
        due_ns = now + short_interval_ns;
    } else if (start_worker("pg_ha readiness", "pg_ha_readiness_main", &handle)) {
        launched_ns = now;
        no_slot_since_ns = UINT64_MAX;
    } else {
        no_slot_since_ns = std::min(no_slot_since_ns, now);
        note_missing_slot(no_slot_since_ns, now);
    }
    return scheduler_tick_ms;
}

} // namespace pg_ha::readiness

void pg_ha_readiness_main(Datum) {
    using namespace pg_ha;
    pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
    BackgroundWorkerUnblockSignals();
    const Failure failure = run_cpp(readiness::run_checks);
    if (failure.failed && !ShutdownRequestPending)
        ereport(LOG, (errmsg("pg_ha: could not finish the readiness checks: %s", failure.text)));
    proc_exit(0); // aborts the transaction
}
