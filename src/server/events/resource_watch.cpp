// SPDX-License-Identifier: PostgreSQL
//
// The node worker only copies the finished report out of shared memory, so a slow file system delays no heartbeat.
#include "resource_watch.hpp"

#include "cache/warmer.hpp"
#include "checks.hpp"
#include "core/version.hpp"
#include "os/descriptor.hpp"
#include "driver/host_meter.hpp"
#include "shared/backup_state.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/health.hpp"
#include "shared/sample_store.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "utils/datetime.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
}

#include <ctime>
#include <dirent.h>
#include <fcntl.h>
#include <memory>

namespace pg_ha {

namespace {

constexpr int measure_interval_s = 2;
constexpr long first_warmth_poll_ms = 100;
constexpr int backup_search_interval_s = 60;
static_assert(sample_interval_s % measure_interval_s == 0);

double health_value(std::string_view check) {
    HealthTable table;
    if (read_health(&table))
        for (const HealthRow &row : table.rows)
            if (check == row.name)
                return row.value;
    return NAN;
}

double library_version_number() {
    int major = 0, minor = 0, patch = 0;
    return sscanf(library_version, "%d.%d.%d", &major, &minor, &patch) < 2 ? NAN : major * 1e4 + minor * 1e2 + patch;
}

// In seconds since 1970. The file's own time would be wrong after pg_rewind has copied it. PostgreSQL writes the text
// in log_timezone.
double backup_stop_time(const std::string &path) {
    const Fd file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::array<char, 4096> text{};
    if (file.get() < 0 || read(file.get(), text.data(), text.size() - 1) <= 0)
        return NAN;
    const char *line = strstr(text.data(), "\nSTOP TIME: ");
    std::tm parts{};
    if (line == nullptr || strptime(line, "\nSTOP TIME: %Y-%m-%d %H:%M:%S", &parts) == nullptr)
        return NAN;
    const pg_time_t as_utc = timegm(&parts);
    const pg_tm *local = pg_localtime(&as_utc, log_timezone); // raises nothing
    return local == nullptr ? NAN : static_cast<double>(as_utc - local->tm_gmtoff);
}

// A primary that archives writes a backup history file at the end of each base backup, and keeps the newest.
double newest_backup_time() {
    double newest = NAN;
    const std::unique_ptr<DIR, int (*)(DIR *)> directory(opendir(XLOGDIR), closedir);
    while (const dirent *entry = directory ? readdir(directory.get()) : nullptr)
        if (IsBackupHistoryFileName(entry->d_name))
            newest = std::fmax(newest, backup_stop_time(std::string(XLOGDIR "/") + entry->d_name));
    return newest;
}

// From PostgreSQL 16 on, restart_is_pending() allocates a list of all settings.
bool find_pending_restart() {
    bool pending = false;
    guarded([&pending] {
        MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_ha settings", 0, 8192, 8192);
        MemoryContext before = MemoryContextSwitchTo(scratch);
        pending = restart_is_pending();
        MemoryContextSwitchTo(before);
        MemoryContextDelete(scratch);
    });
    return pending;
}

double known_or_nan(int64 value) { return value < 0 ? NAN : static_cast<double>(value); }

MemberSample sample_of(const Snapshot &snapshot, int index, int64 snapshot_age_ms) {
    const MemberRow &row = snapshot.members[index];
    MemberSample sample{row.name};
    if (strcmp(row.liveness, "alive") != 0)
        return sample;
    sample.resources = row.resources.older_by_ms(snapshot_age_ms);
    if (!row.is_primary && strcmp(row.kind, "witness") != 0) {
        sample.receive_lag_bytes = known_or_nan(row.lag_bytes);
        sample.replay_lag_bytes = known_or_nan(row.replay_lag_bytes);
        sample.replay_lag_seconds = known_or_nan(row.lag_ms) / 1e3;
    }
    for (int i = 0; i < snapshot.link_count; i++)
        if (const LinkRow &link = snapshot.links[i]; link.to == index && snapshot.members[link.from].self)
            sample.round_trip_seconds = known_or_nan(link.rtt_us) / 1e6;
    return sample;
}

class ResourceWatch {
public:
    void run(uint64 now_ns) {
        const double now = static_cast<double>(now_ns) / 1e9;
        ResourceReport report = meter_.measure(now);
        add_writes(now, report);
        add_server(report);
        measured_ = {now_ns, report};
        shared->resources.write(measured_with_cache());
        if (runs_ % (sample_interval_s / measure_interval_s) == 1 && sample_store() != nullptr)
            record_sample(*sample_store());
        ++runs_;
    }

    // A switchover may be waiting for this value, so it is renewed between the measurements. Returns true until the
    // cache has been measured.
    bool run_cache() {
        warmth_ = cache::keep_warm();
        shared->resources.write(measured_with_cache());
        return std::isnan(warmth_.ratio) && !std::isnan(warmth_.pending_bytes);
    }

private:
    MeasuredResources measured_with_cache() const {
        MeasuredResources all = measured_;
        all.report.set(Resource::cache_warm, warmth_.ratio);
        all.report.set(Resource::cache_pending, warmth_.pending_bytes);
        return all;
    }

    struct Writes {
        double at = NAN, lsn = NAN, commits = NAN, commit_seconds = NAN;
    };

    // A commit that still waits has not been counted yet, and may have waited much longer than the others.
    void add_writes(double now, ResourceReport &report) {
        const Writes before = std::exchange(writes_, {});
        if (RecoveryInProgress())
            return;
        writes_ = {now, static_cast<double>(GetFlushRecPtr(nullptr)),
                   static_cast<double>(pg_atomic_read_u64(&shared->confirmed_commits)),
                   static_cast<double>(pg_atomic_read_u64(&shared->confirmed_commits_ns)) / 1e9};
        const double commits = writes_.commits - before.commits;
        const double mean = commits > 0 ? (writes_.commit_seconds - before.commit_seconds) / commits : NAN;
        const double waiting = health_value("commit_wait_seconds");
        report.set(Resource::commit_latency, waiting > 0 ? std::fmax(mean, waiting) : mean);
        report.set(Resource::wal_rate, (writes_.lsn - before.lsn) / (now - before.at));
    }

    void add_server(ResourceReport &report) {
        if (runs_ % (backup_search_interval_s / measure_interval_s) == 0 && XLogArchivingActive())
            last_backup_ = newest_backup_time();
        if (std::exchange(reloaded_at_, PgReloadTime) != PgReloadTime)
            pending_restart_ = find_pending_restart();
        report.set(Resource::sessions, client_sessions());
        report.set(Resource::max_connections, MaxConnections);
        report.set(Resource::archive_mode, XLogArchivingActive());
        report.set(Resource::archive_failure, health_value("archive_failure_seconds"));
        report.set(Resource::last_backup, last_backup_);
        const BackupStatus second = backup_status(Which::second);
        report.set(Resource::copied_segments, second.copied_segments);
        report.set(Resource::copy_failures, second.copy_failures);
        report.set(Resource::backup_seconds,
                   std::fmax(backup_status(Which::first).backup_seconds, second.backup_seconds));
        report.set(Resource::pending_restart, pending_restart_);
        report.set(Resource::server_version, server_version_);
        report.set(Resource::pg_ha_version, library_version_number());
    }

    // While the node worker does not report, the charts have a gap.
    void record_sample(SampleRing &ring) {
        if (!read_snapshot(&snapshot_))
            return;
        const auto age_ms = static_cast<int64>(boot_now_ns() - snapshot_.taken_ns) / 1000000;
        if (age_ms > int64{sample_interval_s} * 1000)
            return;
        std::vector<MemberSample> members;
        members.reserve(static_cast<std::size_t>(snapshot_.member_count));
        for (int i = 0; i < snapshot_.member_count; i++)
            members.push_back(sample_of(snapshot_, i, age_ms));
        ring.append(time(nullptr), members);
    }

    HostMeter meter_{"", ".", XLOGDIR};

    // The minor release that runs, which may be newer than the headers. The setting exists, so this raises nothing.
    double server_version_ = strtod(GetConfigOption("server_version_num", false, false), nullptr);

    MeasuredResources measured_{};
    cache::Warmth warmth_;
    unsigned runs_ = 0;
    Writes writes_;
    double last_backup_ = NAN;
    TimestampTz reloaded_at_ = -1;
    bool pending_restart_ = false;
    Snapshot snapshot_{};
};

} // namespace

long watch_resources() {
    constexpr uint64 interval_ns = measure_interval_s * UINT64CONST(1000000000);
    static uint64 due_ns = 0;
    static bool logged = false;
    const uint64 now = boot_now_ns();
    const bool is_due = now >= due_ns;
    if (is_due)
        due_ns = now + interval_ns;
    bool awaits_cache = false;
    const Failure failure = run_cpp([now, is_due, &awaits_cache] {
        static ResourceWatch watch;
        if (is_due)
            watch.run(now);
        awaits_cache = watch.run_cache();
    });
    if (failure.failed && !logged)
        ereport(LOG, (errmsg("pg_ha: could not measure the host's resources: %s", failure.text)));
    logged = failure.failed || (logged && !is_due);
    return std::min(static_cast<long>((due_ns - now) / 1000000) + 1, awaits_cache ? first_warmth_poll_ms : LONG_MAX);
}

} // namespace pg_ha
