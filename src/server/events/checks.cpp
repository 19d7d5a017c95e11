// SPDX-License-Identifier: PostgreSQL
//
// One row for each check: a value for graphs and alerts, and a sentence once it is beyond its limit.  The alert rules in
// contrib/prometheus have the same limits.
#include "checks.hpp"

#include "pool_check.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/health.hpp"
#include "shared/logical_slots.hpp"
#include "shared/shmem.hpp"
#include "tls_files.hpp"
#include "unit_check.hpp"

extern "C" {
#include "access/twophase.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <cmath>
#include <cstdarg>
#include <dirent.h>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <string_view>
#include <sys/statvfs.h>

namespace pg_ha {

namespace {

constexpr uint64 look_every_ns = UINT64CONST(1000000000);

// How long something has waited at the same place.
struct Standstill {
    uint64 place, since;
    double seconds(bool waits, uint64 now_at) {
        const uint64 now = boot_now_ns();
        if (!waits || since == 0 || place != now_at)
            since = now;
        place = now_at;
        return static_cast<double>(now - since) / 1e9;
    }
};

// The place of one that has ended may keep its number.
bool runs(const volatile PGPROC *process) { return process->procLatch.owner_pid != 0; }

template <class Body> void each_process(Body body) {
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
        body(&ProcGlobal->allProcs[i]);
}

double commit_wait(HealthRow *row) {
    static Standstill oldest;
    uint64 first = 0;
    each_process([&first](const volatile PGPROC *process) {
        if (runs(process) && process->syncRepState == SYNC_REP_WAITING && (first == 0 || process->waitLSN < first))
            first = process->waitLSN;
    });
    const double value = oldest.seconds(first != 0, first);
    if (value >= 5)
        snprintf(row->problem, sizeof(row->problem), "commits have waited for standbys for %.0f s", value);
    return value;
}

double wal_stall(HealthRow *row) {
    static Standstill flush;
    const uint64 current = wal_flush_in_progress();
    const double value = flush.seconds(current != 0, current);
    if (value >= 3)
        snprintf(row->problem, sizeof(row->problem), "the disk of pg_wal has not answered for %.0f s", value);
    return value;
}

double wal_disk_free(HealthRow *row) {
    struct statvfs room;
    if (statvfs(XLOGDIR, &room) != 0 || room.f_blocks == 0)
        return NAN;
    const double value = static_cast<double>(room.f_bavail) / static_cast<double>(room.f_blocks);
    if (value < 0.1)
        snprintf(row->problem, sizeof(row->problem), "the disk of pg_wal has %.0f MB left, %.0f %%",
                 static_cast<double>(room.f_bavail) * static_cast<double>(room.f_frsize) / 1e6, value * 100);
    return value;
}

bool segment_awaits_archiver() {
    const std::unique_ptr<DIR, int (*)(DIR *)> marks(opendir(XLOGDIR "/archive_status"), closedir);
    while (const dirent *entry = marks ? readdir(marks.get()) : nullptr)
        if (const std::string_view name = entry->d_name; name.find('.') == XLOG_FNAME_LEN && name.substr(XLOG_FNAME_LEN) == ".ready")
            return true;
    return false;
}

// An archiver that hangs or is held reports no failure. It counts as failing after a second for each MB of a segment, 16 at least.
double archive_failure(HealthRow *row) {
    static Standstill success, progress;
    if (!XLogArchivingActive() || (RecoveryInProgress() && !XLogArchivingAlways()))
        return NAN;
    pgstat_clear_snapshot();
    const PgStat_ArchiverStats *archiver = pgstat_fetch_stat_archiver();
    const auto count = static_cast<uint64>(archiver->archived_count);
    const double failing = success.seconds(archiver->last_failed_timestamp > archiver->last_archived_timestamp, count);
    const double waiting = progress.seconds(segment_awaits_archiver(), count);
    const double value = std::max(failing, waiting - std::max(16, wal_segment_size >> 20));
    if (failing >= 60)
        snprintf(row->problem, sizeof(row->problem), "archiving of %s has failed for %.0f s", archiver->last_failed_wal, failing);
    else if (value >= 60)
        snprintf(row->problem, sizeof(row->problem), "WAL is waiting, but the archiver has finished no file for %.0f s", waiting);
    return value;
}

struct Holder {
    TransactionId oldest;
    char name[100];
};

void note_older(TransactionId xid, Holder *holder, const char *format, ...) pg_attribute_printf(3, 4);
void note_older(TransactionId xid, Holder *holder, const char *format, ...) {
    if (!TransactionIdIsNormal(xid) || !TransactionIdPrecedes(xid, holder->oldest))
        return;
    holder->oldest = xid;
    va_list values;
    va_start(values, format);
    vsnprintf(holder->name, sizeof(holder->name), format, values);
    va_end(values);
}

double vacuum_held(HealthRow *row) {
    if (RecoveryInProgress())
        return NAN; // the primary's matter
    const TransactionId next = next_transaction();
    Holder holder = {next, ""};
    each_process([&holder](const volatile PGPROC *process) {
        if (runs(process))
            note_older(process->xid, &holder, "process %d", process->pid);
    });
    for (int i = 0; i < max_prepared_xacts; i++) {
        const volatile PGPROC *prepared = &PreparedXactProcs[i];
        const int place = prepared->pgxactoff;
        if (place >= 0 && ProcGlobal->xids[place] == prepared->xid) // or it has ended, and only its number is left
            note_older(prepared->xid, &holder, "a prepared transaction");
    }
    for (int i = 0; i < slot_entries(); i++) {
        const volatile ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
        for (const TransactionId xid : {slot->effective_xmin, slot->effective_catalog_xmin})
            if (slot->in_use)
                note_older(xid, &holder, "replication slot \"%.64s\"", const_cast<const char *>(slot->data.name.data));
    }
    each_process([&holder](const volatile PGPROC *process) { // last: every snapshot is as old as the oldest transaction
        if (runs(process))
            note_older(process->xmin, &holder, "process %d", process->pid);
    });
    const double value = static_cast<double>(next - holder.oldest);
    if (value >= 1e7)
        snprintf(row->problem, sizeof(row->problem), "%s holds back vacuum: %.0f transactions have begun since", holder.name, value);
    return value;
}

double connections_used(HealthRow *row) {
    const int used = client_sessions();
    const double value = static_cast<double>(used) / MaxConnections;
    if (value >= 0.9)
        snprintf(row->problem, sizeof(row->problem), "%d of %d connections are in use", used, MaxConnections);
    return value;
}

// A message may have lain in a buffer for a while: what came fastest in the last minute or two tells the clocks.
double fastest(double value) {
    static double now = INFINITY, before = INFINITY;
    static uint64 since = 0;
    if (boot_now_ns() - since > UINT64CONST(60000000000)) {
        since = boot_now_ns();
        before = now;
        now = INFINITY;
    }
    now = std::min(now, value);
    return std::min(now, before);
}

// By what the primary's walsender says.
double clock_offset(HealthRow *row) {
    if (!WalRcvStreaming())
        return NAN;
    SpinLockAcquire(&WalRcv->mutex);
    const TimestampTz sent = WalRcv->lastMsgSendTime, received = WalRcv->lastMsgReceiptTime;
    SpinLockRelease(&WalRcv->mutex);
    if (sent == 0 || sent == received) // nothing was sent yet: a walreceiver begins with its own time for both
        return NAN;
    const double value = fastest(static_cast<double>(received - sent) / 1e6);
    if (std::fabs(value) >= 1)
        snprintf(row->problem, sizeof(row->problem), "this server's clock is %.1f s %s the primary's", std::fabs(value),
                 value > 0 ? "ahead of" : "behind");
    return value;
}

double seconds_left(HealthRow *row, CertificateTimes times, const char *what, const char *harm) {
    const int64 now = time(nullptr);
    const auto left = static_cast<double>(times.end - now);
    if (times.end == 0)
        return NAN;
    if (now >= times.end)
        snprintf(row->problem, sizeof(row->problem), "%s has expired: %s", what, harm);
    else if (now >= times.renew && row->problem[0] == '\0')
        snprintf(row->problem, sizeof(row->problem), "%s expires in %.1f days", what, left / 86400);
    return left;
}

double witness_certificate_left(HealthRow *row) {
    WitnessCertificate witness;
    if (shared->witness_certificate.read(&witness) == 0)
        return NAN;
    char what[sizeof(witness.name) + 32];
    snprintf(what, sizeof(what), "the certificate of witness %s", witness.name);
    return seconds_left(row, {witness.renew_s, witness.end_s}, what, "its lost links cannot reconnect");
}

// Of the certificates in use: one that was renewed and not read again is an old one.
double certificate_left(HealthRow *row) {
    const CertificateTimes own = {static_cast<int64>(pg_atomic_read_u64(&shared->certificate_renew_s)),
                                  static_cast<int64>(pg_atomic_read_u64(&shared->certificate_end_s))};
    const double for_members = seconds_left(row, own, "this member's certificate", "lost links to other members cannot reconnect");
    const double for_clients = seconds_left(row, client_certificate_times(), "the certificate for clients", "clients that verify it cannot connect");
    return std::fmin(std::fmin(for_members, for_clients), witness_certificate_left(row));
}

double slots_at_risk(HealthRow *row) {
    static Standstill risk;
    OwnSlotsHead own = {};
    (void)run_cpp([&own] { own = own_slots().head; });
    if (risk.seconds(own.at_risk_count > 0, 0) >= 10)
        snprintf(row->problem, sizeof(row->problem), "a failover may lose these replication slots: %.110s", own.at_risk);
    return own.is_primary ? own.at_risk_count : NAN;
}

double slots_lost(HealthRow *row) {
    OwnSlotsHead own = {};
    (void)run_cpp([&own] { own = own_slots().head; });
    if (own.lost_count > 0)
        snprintf(row->problem, sizeof(row->problem), "these replication slots were lost with a former primary: %.100s", own.lost);
    return own.is_primary ? own.lost_count : NAN;
}

// pg_hactl create changes the unit just after the cluster has begun, so the problem has to last.
double no_restart_after_crash(HealthRow *row) {
    static Standstill lack;
    double value = NAN;
    char cluster[64] = "";
    (void)run_cpp([&] {
        strlcpy(cluster, cluster_of_own_unit().c_str(), sizeof(cluster));
        if (cluster[0] != '\0' && shared->fence.is_armed())
            value = unit_may_restart(cluster) ? 0 : 1;
    });
    if (lack.seconds(value > 0, 0) >= 10) {
        strlcpy(row->problem, "systemd does not start this server again after a crash", sizeof(row->problem));
        snprintf(row->hint, sizeof(row->hint), "As root on its host, run: PGCLUSTER=%s pg_hactl create", cluster);
    }
    return value;
}

struct Check {
    const char *name;
    double (*look)(HealthRow *row); // NAN: does not apply here
    const char *hint;               // null: `look` writes it
};

constexpr Check checks[] = {
    {"commit_wait_seconds", commit_wait,
     "Check ha_members for a standby that lags or does not stream. To accept a single copy, run \"pg_hactl set min_sync_standbys=0\"."},
    {"wal_stall_seconds", wal_stall, "Check the disk and the kernel log. If the stall continues on the primary, run SELECT ha_switchover()."},
    {"wal_disk_free_ratio", wal_disk_free,
     "Check in ha_slots what retains WAL. Bring that member or archive back, lower pg_ha.retention_size, or enlarge the disk."},
    {"archive_failure_seconds", archive_failure, "Check the server log, and whether archive_command hangs. WAL is kept until it works again."},
    {"vacuum_held_transactions", vacuum_held,
     "Find it in pg_stat_activity, pg_prepared_xacts or pg_replication_slots, and end it if it is not needed."},
    {"connections_used_ratio", connections_used, "Pool connections with pg_ha_router, or raise max_connections on all members."},
    {"clock_offset_seconds", clock_offset, "Synchronize the clocks with chrony or systemd-timesyncd. No guarantee of pg_ha depends on them."},
    {"certificate_seconds_left", certificate_left,
     "Renew ssl_cert_file (for clients, or of a witness) or pg_ha.ssl_cert_file. The member loads the new files, or logs why not."},
    {"pool_starvation_seconds", pool_starvation,
     "See ha_pooled_backends. List a library without session state in pg_ha.repeatable_libraries, or raise max_connections and --max-backends."},
    {"slots_at_risk", slots_at_risk,
     "See ha_slots. Logical slots survive from PostgreSQL 17 on. To accept their loss, add slots_at_risk to pg_ha.ignored_checks."},
    {"slots_lost", slots_lost,
     "Switch over to a standby that has a copy. Or create each slot again, and reload its consumer. Or run SELECT ha_forget_slot('NAME')."},
    {"no_restart_after_crash", no_restart_after_crash, nullptr},
};
static_assert(std::size(checks) == ha_checks_max);
static_assert(std::string_view(checks[ha_wal_stall_row].name) == "wal_stall_seconds");

} // namespace

int client_sessions() {
    int used = 0;
    each_process([&used](const volatile PGPROC *process) {
        used += runs(process) && process->databaseId != InvalidOid && is_client_backend(process);
    });
    return used;
}

long watch_health() {
    static uint64 next = 0;
    const uint64 now = boot_now_ns();
    if (now < next)
        return static_cast<long>((next - now) / 1000000) + 1;
    next = now + look_every_ns;
    static HealthTable table;
    table.taken_ns = now;
    for (int i = 0; i < ha_checks_max; i++) {
        HealthRow *row = &table.rows[i];
        *row = {};
        strlcpy(row->name, checks[i].name, sizeof(row->name));
        row->value = checks[i].look(row);
        if (row->problem[0] != '\0' && checks[i].hint != nullptr)
            strlcpy(row->hint, checks[i].hint, sizeof(row->hint));
        if (i == ha_wal_stall_row && table.rows[ha_checks_max - 1].name[0] != '\0')
            shared->health.write(table); // the next look may wait for the same disk
    }
    shared->health.write(table);
    return static_cast<long>(look_every_ns / 1000000);
}

} // namespace pg_ha
