// SPDX-License-Identifier: PostgreSQL
//
// The manager worker has no database, so it starts one scanner at a time. A scanner either lists the requirements of
// one database, or tries those of all databases.
//
// A database is scanned after the start, and after DDL that catalog_changes.cpp reports. A rare periodic scan finds
// the DDL of a primary's prepared transactions. Only the trial is frequent, and it reads no catalog.
#include "catalog_scan.hpp"

#include "catalog_reader.hpp"
#include "check_worker.hpp"
#include "schema_comparison.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "utils/timestamp.h"
}

#include "os/strings.hpp"

#include <algorithm>
#include <map>
#include <sys/stat.h>

namespace pg_ha {

namespace {

// A series of statements causes one scan. Sessions do not wake the manager worker, so this is also its tick.
constexpr Duration scan_delay = std::chrono::milliseconds(500);
constexpr Duration scan_retry = std::chrono::seconds(2);
constexpr Duration rescan_interval_per_database = std::chrono::minutes(5);
constexpr int retry_doublings_max = 4;

// Fewer failures in a row may be conflicts with the copy or the removal of a database.
constexpr int failures_until_late = 3;

// A failover causes reloads, and is over by then. So is the unpacking of most packages.
constexpr Duration trial_after_change = std::chrono::seconds(3);

// Periodic trials use at most 0.2% of a core. Scans that find no change use 1%, which the databases with DDL share.
constexpr int trial_pause_factor = 500;
constexpr int scan_pause_factor = 100;

// DDL that is likely to add a requirement, such as CREATE EXTENSION, does not wait for its database's share.
constexpr Duration urgent_scan_pause_max = std::chrono::seconds(5);

struct DatabaseScan {
    Requirements requirements;
    Instant due{};
    Instant not_before{};        // for a scan after a change of dependencies
    Instant urgent_not_before{}; // for a scan after other DDL
    bool has_new_ddl = false;
    int failures = 0;
    bool is_cut_short = false;
};

struct CatalogScans {
    std::map<Oid, DatabaseScan> databases;
    Requirements locales, settings;  // from shared catalogs
    Requirements merged;             // all of the above
    uint64 changed = ~uint64{0};     // the database_bit() of each database that needs a scan
    uint64 dependencies_changed = 0; // the same, if only its dependencies have changed
    Instant next_step{};
    Instant merge_due = never;
    Instant trial_due = never;
    int trial_failures = 0;
    uint64 trial_started_ns = 0;
    uint64 host_stamp = 0;
    BackgroundWorkerHandle *scanner = nullptr;
    CheckProgress progress;
};
CatalogScans scans;

// Changes with a reload, and when a package adds, replaces or removes a file that a trial may need. Other places are
// left to the periodic trial, because their file system could hang.
uint64 current_host_stamp() {
    char share[MAXPGPATH];
    get_share_path(my_exec_path, share);
    const std::pair<const char *, const char *> places[] = {{pkglib_path, "."},
                                                            {share, "extension"},
                                                            {share, "tsearch_data"},
                                                            {"/etc", "ld.so.cache"},
                                                            {"/usr/lib/locale", "."}};
    uint64 stamp = PgReloadTime;
    for (const auto &[directory, name] : places) {
        char path[MAXPGPATH];
        join_path_components(path, directory, name);
        if (struct stat status; stat(path, &status) == 0)
            stamp += status.st_ctim.tv_sec * UINT64CONST(1000000000) + status.st_ctim.tv_nsec;
    }
    return stamp;
}

void note_new_requirements(Instant now) { scans.merge_due = std::min(scans.merge_due, now); }

// Most databases that come and go need nothing that another one does not need, and that is no reason for a trial.
void merge_requirements() {
    Requirements merged = scans.locales;
    merged.insert(scans.settings.begin(), scans.settings.end());
    for (const auto &[oid, scan] : scans.databases)
        merged.insert(scan.requirements.begin(), scan.requirements.end());
    if (merged != scans.merged)
        scans.trial_due = std::min(scans.trial_due, scans.merge_due);
    scans.merged = std::move(merged);
    scans.merge_due = never;
}

// Returns false if pg_database is locked.
bool refresh_databases(Instant now) {
    static Requirements locales;
    locales.clear();
    List *listed = read_databases(locales);
    if (listed == NIL)
        return false;
    run_or_raise([listed, now] {
        std::map<Oid, DatabaseScan> current;
        for (int i = 0; i < list_length(listed); i++) {
            const Oid oid = list_nth_oid(listed, i);
            DatabaseScan &database = current[oid] = std::move(scans.databases[oid]);
            if (((scans.changed | scans.dependencies_changed) & database_bit(oid)) == 0)
                continue;
            const bool is_urgent = (scans.changed & database_bit(oid)) != 0;
            const Instant earliest = is_urgent ? database.urgent_not_before : database.not_before;
            database.due = std::min(database.due, std::max(now, earliest));
            database.has_new_ddl = true;
        }
        if (locales != scans.locales || current.size() != scans.databases.size())
            note_new_requirements(now);
        scans.databases = std::move(current);
        scans.locales = locales;
    });
    list_free(listed);
    scans.changed = scans.dependencies_changed = 0;
    return true;
}

// Returns false if no worker slot is free.
bool start_scanner(Oid database, bool is_trial) {
    shared->scanner.database = database;
    shared->scanner.is_trial = is_trial;
    shared->scanner.cpu_ns = 0;
    shared->scanner.is_interrupted = false;
    scans.progress = {};
    return start_worker("pg_ha scanner", "pg_ha_scanner_main", &scans.scanner, MyProcPid);
}

// A dictionary needs the default locale of some database. All else can be tried when none accepts a connection.
bool start_trial() {
    const auto usable = std::ranges::find_if(
        scans.databases, [](const auto &entry) { return entry.first != Template1DbOid && entry.second.failures == 0; });
    const Oid database = usable != scans.databases.end() ? usable->first : InvalidOid;
    run_or_raise([database] {
        Requirements all = scans.merged;
        if (database == InvalidOid)
            std::erase_if(all, [](const std::string &line) { return Requirement{line[0]} == Requirement::dictionary; });
        post_requirements(all);
    });
    for (const auto &[oid, scan] : scans.databases)
        shared->scanner.is_cut_short |= scan.is_cut_short;
    scans.trial_started_ns = boot_now_ns();
    return start_scanner(database, true);
}

void collect_requirements(DatabaseScan &database, Duration cpu_time, Instant now) {
    Requirements own, settings;
    for (const std::string &line : os::lines_of(shared->scanner.list.data())) {
        const auto kind = Requirement{line[0]};
        (kind == Requirement::setting || kind == Requirement::preloading ? settings : own).insert(line);
    }
    const auto count = static_cast<int64>(scans.databases.size());
    const bool has_changed = own != database.requirements || settings != scans.settings;
    if (has_changed)
        note_new_requirements(now);
    scans.settings = std::move(settings);
    const int64 sharing =
        std::ranges::count_if(scans.databases, [](const auto &entry) { return entry.second.has_new_ddl; });
    const Duration pause = has_changed ? Duration::zero() : cpu_time * scan_pause_factor;
    database = {std::move(own), now + rescan_interval_per_database * count, now + pause * std::max<int64>(sharing, 1),
                now + std::min(pause, urgent_scan_pause_max)};
    database.is_cut_short = shared->scanner.is_cut_short;
}

// A scanner that fails has usually logged an error, so its database is scanned ever later, and gets no trial meanwhile.
void collect_job(Instant now) {
    const ScannerJob &job = shared->scanner;
    const Duration cpu_time = std::chrono::nanoseconds(job.cpu_ns);
    const auto database = scans.databases.find(job.database);
    const bool is_listed = database != scans.databases.end();
    if (job.cpu_ns == 0 && job.is_interrupted) { // a query that holds up WAL replay is no fault, and the job stays due
        scans.next_step = now + scan_retry;
        return;
    }
    if (job.is_trial) {
        scans.trial_due = now + std::max(trial_interval, cpu_time * trial_pause_factor);
        scans.trial_failures = job.cpu_ns == 0 ? scans.trial_failures + 1 : 0;
    }
    if (is_listed && job.cpu_ns == 0) {
        database->second.due = now + scan_retry * (1 << std::min(database->second.failures++, retry_doublings_max));
        scans.trial_due = job.is_trial ? now + scan_retry : scans.trial_due;
    } else if (is_listed && !job.is_trial) {
        run_or_raise([&] { collect_requirements(database->second, cpu_time, now); });
    }
}

// Returns the time of the next step. A new database is due before the trial.
Instant scan_step(Instant now) {
    const bool has_ddl = (scans.changed | scans.dependencies_changed) != 0;
    if ((!RecoveryInProgress() && !lease_holds()) || (has_ddl && !refresh_databases(now)))
        return now + scan_retry;
    const auto next = std::ranges::min_element(scans.databases, {}, [](const auto &entry) { return entry.second.due; });
    if (scans.merge_due < next->second.due)
        run_or_raise(merge_requirements);
    if (std::min(scans.trial_due, next->second.due) > now)
        return now + scan_delay;
    const bool started = scans.trial_due < next->second.due ? start_trial() : start_scanner(next->first, false);
    return started ? now : now + scan_retry;
}

bool schema_check_is_late() {
    const auto keeps_failing = [](const auto &entry) { return entry.second.failures >= failures_until_late; };
    const auto pid = static_cast<pid_t>(pg_atomic_read_u32(&shared->scanner.pid));
    const bool hangs = (scans.scanner != nullptr || pid != 0) && check_hangs(scans.progress, pid);
    return hangs || scans.trial_failures >= failures_until_late || std::ranges::any_of(scans.databases, keeps_failing);
}

} // namespace

long scan_catalogs() {
    if (!shared->fence.is_armed())
        return idle_ms;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};

    // The postmaster sets this worker's latch when the scanner has exited. That of a previous manager may still run.
    if (collect_worker(&scans.scanner))
        collect_job(now);
    if (scans.scanner == nullptr && pg_atomic_read_u32(&shared->scanner.pid) == 0 && now >= scans.next_step) {
        scans.changed |= pg_atomic_exchange_u64(&shared->databases_changed, 0);
        scans.dependencies_changed |= pg_atomic_exchange_u64(&shared->dependencies_changed, 0);
        const uint64 host_stamp = current_host_stamp();
        if (scans.host_stamp != host_stamp)
            scans.trial_due = std::min(scans.trial_due, now + trial_after_change);
        scans.host_stamp = host_stamp;
        if (pg_atomic_read_u64(&shared->trial_wanted_ns) >= scans.trial_started_ns)
            scans.trial_due = std::min(scans.trial_due, now);
        scans.next_step = scan_step(now);
    }
    pg_atomic_write_u64(&shared->schema_advanced_ns, schema_check_is_late() ? 0 : boot_now_ns());
    return std::chrono::ceil<std::chrono::milliseconds>(scan_delay).count();
}

} // namespace pg_ha
