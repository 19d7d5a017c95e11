// SPDX-License-Identifier: PostgreSQL
//
// The manager worker has no database, so it starts a scanner for one database at a time and merges the results.
//
// A database is scanned after a promotion, after DDL that catalog_changes.cpp reports, and every few minutes. The
// periodic scan finds what that file does not see: a single C function, a new column, a prepared transaction.
#include "catalog_scan.hpp"

#include "catalog_reader.hpp"
#include "requirements.hpp"
#include "shared/entry.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
}

#include <algorithm>
#include <map>

namespace pg_ha {

namespace {

// The first commits after a promotion get the host to themselves, and a series of statements causes one scan.
constexpr Duration scan_delay = std::chrono::milliseconds(500);
constexpr Duration scan_retry = std::chrono::seconds(2);
constexpr Duration rescan_interval_min = std::chrono::minutes(5);
constexpr Duration rescan_interval_per_database = std::chrono::minutes(1);
constexpr int retry_doublings_max = 15;

struct DatabaseScan {
    std::string requirements;
    Instant due{};
    int failures = 0;
};

struct CatalogScans {
    std::map<Oid, DatabaseScan> databases;
    RequirementList locales = {};
    uint64 changed = ~uint64{0}; // the database_bit() of each database that needs a scan
    bool first_pass_done = false;
    Instant next_step = never;

    // The running scanner, its database, and the version of its result before it started.
    BackgroundWorkerHandle *scanner = nullptr;
    Oid scanning = InvalidOid;
    uint32 result_version = 0;
};
CatalogScans scans;

// Runs C++ code from plain code. It can fail only for lack of memory, and then the manager worker starts again.
template <class Body> void run_or_raise(const Body &body) {
    const Failure failure = run_cpp(body);
    if (failure.failed)
        ereport(ERROR, (errmsg("pg_ha: could not list the extensions in use: %s", failure.text)));
}

// Returns false if pg_database is locked.
bool refresh_databases(Instant now) {
    RequirementList locales = {};
    List *listed = read_databases(locales);
    if (listed == NIL)
        return false;
    memcpy(scans.locales, locales, sizeof(locales));
    run_or_raise([listed, now] {
        std::map<Oid, DatabaseScan> current;
        for (int i = 0; i < list_length(listed); i++) {
            const Oid oid = list_nth_oid(listed, i);
            DatabaseScan &database = current[oid] = std::move(scans.databases[oid]);
            if ((scans.changed & database_bit(oid)) != 0)
                database.due = std::min(database.due, now);
        }
        scans.databases = std::move(current);
    });
    list_free(listed);
    scans.changed = 0;
    return true;
}

// Returns false if no worker slot is free.
bool start_scanner(Oid database) {
    BackgroundWorker worker = {};
    strlcpy(worker.bgw_name, "pg_ha scanner", BGW_MAXLEN);
    strlcpy(worker.bgw_type, "pg_ha scanner", BGW_MAXLEN);
    strlcpy(worker.bgw_library_name, "pg_ha", BGW_MAXLEN);
    strlcpy(worker.bgw_function_name, "pg_ha_scanner_main", BGW_MAXLEN);
    worker.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
    worker.bgw_start_time = BgWorkerStart_RecoveryFinished;
    worker.bgw_restart_time = BGW_NEVER_RESTART;
    worker.bgw_main_arg = ObjectIdGetDatum(database);
    worker.bgw_notify_pid = MyProcPid;
    scans.scanning = database;
    scans.result_version = shared->scanned_database.version();
    return RegisterDynamicBackgroundWorker(&worker, &scans.scanner);
}

// A scanner that fails has logged an error, so the next attempt comes ever later.
void collect_scan(Instant now) {
    pfree(scans.scanner);
    scans.scanner = nullptr;
    run_or_raise([now] {
        DatabaseScan &database = scans.databases[scans.scanning];
        ScannedDatabase result;
        const uint32 version = shared->scanned_database.read(&result);
        if (version == 0 || version == scans.result_version || result.database != scans.scanning) {
            database.due = now + scan_retry * (1 << std::min(database.failures++, retry_doublings_max));
            return;
        }
        const Duration interval = rescan_interval_per_database * static_cast<int64>(scans.databases.size());
        database = {result.requirements, now + std::max(interval, rescan_interval_min)};
    });
}

void publish_requirements() {
    RequirementList list = {};
    add_requirements(list, scans.locales);
    for (const auto &[oid, database] : scans.databases)
        add_requirements(list, database.requirements);
    shared->requirements.write(list);
}

// Returns the time of the next step. Until the first pass is done, the previous primary's list stays in use.
Instant scan_step(Instant now, bool after_scan) {
    if (!lease_holds() || ((!after_scan || scans.changed != 0) && !refresh_databases(now)))
        return now + scan_retry;
    const auto next = std::ranges::min_element(scans.databases, {}, [](const auto &entry) { return entry.second.due; });
    const bool is_due = next->second.due <= now;
    const bool started = is_due && start_scanner(next->first);
    scans.first_pass_done = scans.first_pass_done || !started;
    if (scans.first_pass_done)
        publish_requirements();
    return is_due ? now + scan_retry : next->second.due;
}

} // namespace

long scan_catalogs() {
    if (RecoveryInProgress() || pg_atomic_read_u32(&shared->armed) == 0)
        return idle_ms;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    scans.changed |= pg_atomic_exchange_u64(&shared->databases_changed, 0);
    if (scans.changed != 0)
        scans.next_step = std::min(scans.next_step, now + scan_delay);

    // The postmaster sets this worker's latch when the scanner has exited.
    const bool after_scan = scans.scanner != nullptr;
    if (pid_t pid = 0; after_scan && GetBackgroundWorkerPid(scans.scanner, &pid) != BGWH_STOPPED)
        return idle_ms;
    if (after_scan)
        collect_scan(now);
    if (after_scan || now >= scans.next_step)
        scans.next_step = scan_step(now, after_scan);
    return std::min<long>(std::chrono::ceil<std::chrono::milliseconds>(scans.next_step - now).count(), idle_ms);
}

} // namespace pg_ha
