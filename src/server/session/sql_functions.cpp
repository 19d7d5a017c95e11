// SPDX-License-Identifier: PostgreSQL
//
// What people see: status functions behind the views of pg_ha--2.0.sql.  They only copy rows out of
// shared memory, take no lock, touch no catalog of ours, and work in recovery, before bootstrap and
// when the node worker is dead.  Then the ages keep growing and the reason says so.
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "config/config.hpp"
#include "config/server.hpp"
#include "shared/backup_state.hpp"
#include "shared/events.hpp"
#include "shared/health.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/xlog.h"
#include "catalog/pg_collation.h"
#include "datatype/timestamp.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"
}

#include <algorithm>
#include <cmath>

extern "C" {
PG_FUNCTION_INFO_V1(ha_status);
PG_FUNCTION_INFO_V1(ha_cluster_status);
PG_FUNCTION_INFO_V1(ha_link_status);
PG_FUNCTION_INFO_V1(ha_event_log);
PG_FUNCTION_INFO_V1(ha_slot_status);
PG_FUNCTION_INFO_V1(ha_health_status);
PG_FUNCTION_INFO_V1(ha_fitness_status);
PG_FUNCTION_INFO_V1(ha_is_primary);
PG_FUNCTION_INFO_V1(ha_primary);
}

namespace pg_ha {

namespace {

constexpr int columns_max = 32;
constexpr int64 silent_after_ms = 3000; // the node worker writes a snapshot several times a second

// One row under construction; columns are added in the order of the SQL declaration.
struct Row {
    Datum values[columns_max];
    bool nulls[columns_max];
    int count;
};

void add(Row *row, Datum value) {
    Assert(row->count < columns_max);
    row->values[row->count] = value;
    row->nulls[row->count++] = false;
}

void add_null(Row *row) {
    row->values[row->count] = static_cast<Datum>(0);
    row->nulls[row->count++] = true;
}

void add_text(Row *row, const char *text) { // empty: null
    if (text && text[0] != '\0')
        add(row, CStringGetTextDatum(text));
    else
        add_null(row);
}

void add_codes(Row *row, const char *codes, const char *separator = ",") {
    add(row, DirectFunctionCall2Coll(text_to_array, C_COLLATION_OID, CStringGetTextDatum(codes), CStringGetTextDatum(separator)));
}

void add_bool(Row *row, bool value) {
    add(row, BoolGetDatum(value));
}
void add_int(Row *row, int32 value) {
    add(row, Int32GetDatum(value));
}
void add_bigint(Row *row, int64 value) {
    add(row, Int64GetDatum(value));
}

void add_bigint_unless_negative(Row *row, int64 value) {
    if (value < 0)
        add_null(row);
    else
        add_bigint(row, value);
}

void add_lsn(Row *row, uint64 lsn) { // 0: unknown
    if (lsn == 0)
        add_null(row);
    else
        add(row, LSNGetDatum(lsn));
}

void add_interval_us(Row *row, int64 microseconds) { // negative: unknown
    if (microseconds < 0) {
        add_null(row);
        return;
    }
    Interval *interval = static_cast<Interval *>(palloc0(sizeof(Interval)));
    interval->time = microseconds;
    add(row, IntervalPGetDatum(interval));
}

void add_port(Row *row, int32 port) { // 0: unknown
    if (port == 0)
        add_null(row);
    else
        add_int(row, port);
}

// The script that the extension was created with may be older than this library, or newer, until ALTER EXTENSION
// UPDATE or an update of the library.  New columns come last, so an older one gets the first, and a newer one nulls.
void fit(Row *row, TupleDesc wanted) {
    if (wanted->natts > columns_max)
        ereport(
            ERROR,
            (errcode(ERRCODE_DATATYPE_MISMATCH),
             errmsg("this function has %d columns, the library of pg_ha knows at most %d", wanted->natts, columns_max),
             errhint(
                 "Install the same version of pg_ha as on the server where ALTER EXTENSION pg_ha UPDATE was run.")));
    while (row->count < wanted->natts)
        add_null(row);
}

void put_row(ReturnSetInfo *result, Row *row) {
    fit(row, result->setDesc);
    tuplestore_putvalues(result->setResult, result->setDesc, row->values, row->nulls);
}

Datum single_row(FunctionCallInfo fcinfo, Row *row) {
    TupleDesc description;
    if (get_call_result_type(fcinfo, nullptr, &description) != TYPEFUNC_COMPOSITE)
        elog(ERROR, "return type must be a row type");
    fit(row, description);
    return HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(description), row->values, row->nulls));
}

// The snapshot, all zero if none was written yet, and how old it is.
struct Look {
    Snapshot *snapshot;
    int64 age_ms; // -1: no snapshot
    bool silent;  // the node worker has stopped reporting, or never did
};

Look look() {
    require_library();
    Look seen;
    seen.snapshot = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    seen.age_ms = -1;
    if (read_snapshot(seen.snapshot)) {
        uint64 now = boot_now_ns();
        uint64 taken = seen.snapshot->taken_ns;
        seen.age_ms = now > taken ? static_cast<int64>((now - taken) / UINT64CONST(1000000)) : 0;
    } else {
        memset(static_cast<void *>(seen.snapshot), 0, sizeof(Snapshot));
    }
    // While it takes no part, it reports only when the reason changes.
    bool takes_part = strcmp(seen.snapshot->role, "passive") != 0;
    seen.silent = seen.age_ms < 0 || !shared->node_latch || (takes_part && seen.age_ms > silent_after_ms);
    return seen;
}

// Ages in the snapshot are as of its writing.
int64 aged_us(const Look *seen, int64 age_ms) {
    return age_ms < 0 ? -1 : (age_ms + Max(seen->age_ms, 0)) * 1000;
}

bool is_primary(const Snapshot *snapshot) {
    return shared->fence.is_armed() && !RecoveryInProgress() && strcmp(snapshot->role, "primary") == 0 && lease_holds();
}

// Why this server is what it is, and what to do next; the first thing that is wrong.
void explain(const Look *seen, const char **reason, const char **hint) {
    *hint = nullptr;
    if (guc_missing()) {
        *reason = guc_missing();
        *hint = guc_missing_hint();
    } else if (seen->age_ms < 0) {
        *reason = "the node worker has not reported yet";
        *hint = "If this persists, the server log shows why the node worker does not run.";
    } else if (seen->silent) {
        *reason = psprintf("the node worker has not reported for " INT64_FORMAT " s", seen->age_ms / 1000);
        *hint = "The node worker is stopped or hangs, so the rest of this row is equally old. Check the server log.";
    } else {
        *reason = seen->snapshot->reason;
        if (!shared->fence.is_armed())
            *hint = "Until ha_bootstrap() or ha_join() is called, commits are not fenced and there is no failover.";
    }
}

const char *sync_set(const Snapshot *snapshot) {
    StringInfoData names;
    initStringInfo(&names);
    for (int i = 0; i < snapshot->member_count; i++)
        if (snapshot->members[i].in_sync_set)
            appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", snapshot->members[i].name);
    return names.data;
}

// What is left of this node's lease: zero if it has none and would need one, null on a standby.
void add_lease_left(Row *row) {
    uint64 until = shared->fence.lease_until_ns();
    uint64 now = boot_now_ns();
    if (!shared->fence.is_armed() || (until == 0 && RecoveryInProgress()))
        add_null(row);
    else
        add_interval_us(row, until > now ? static_cast<int64>((until - now) / 1000) : 0);
}

// The verdict of a node worker that has stopped reporting is outdated, which is the problem then.
const char *current_problem(const Look *seen, const char *reported) {
    const char *reason, *hint;
    explain(seen, &reason, &hint);
    return seen->silent ? reason : reported;
}

void add_member(Row *row, const Look *seen, const MemberRow *member) {
    const bool gone = member->is_gone();
    add_text(row, member->name);
    add_text(row, member->kind);
    add_text(row, gone && strcmp(member->role, "deposed") != 0 ? nullptr : member->role);
    add_text(row, member->liveness);
    add_bool(row, member->is_primary);
    add_bool(row, member->self);
    add_bool(row, member->voter);
    add_bool(row, member->in_sync_set);
    add_int(row, member->priority);
    add_bigint_unless_negative(row, gone ? -1 : static_cast<int64>(member->term));
    add_bigint_unless_negative(row, gone || member->timeline == 0 ? -1 : static_cast<int64>(member->timeline));
    add_lsn(row, gone ? 0 : member->lsn);
    add_lsn(row, gone ? 0 : member->replayed_lsn);
    add_bigint_unless_negative(row, gone ? -1 : member->lag_bytes);
    add_interval_us(row, member->lag_ms < 0 ? -1 : member->lag_ms * 1000);
    add_bool(row, member->streaming && !gone);
    if (gone)
        add_null(row);
    else
        add_bool(row, member->in_recovery);
    add_interval_us(row, aged_us(seen, member->last_heard_ms));
    add_text(row, member->postgres_host);
    add_port(row, member->postgres_port);
    add_text(row, member->peer_host);
    add_port(row, member->peer_port);
    add_text(row, psprintf("%016llx", static_cast<unsigned long long>(member->id)));
    add_bigint(row, static_cast<int64>(member->incarnation));
    add_text(row, member->reason);
    add_port(row, member->http_port);
    add_text(row, member->zone);
    add_bool(row, member->fenced);
    add_codes(row, member->reason_codes);
    add_text(row, current_problem(seen, member->problem));
    if (const double warmth = member->resources[Resource::cache_warm]; gone || std::isnan(warmth))
        add_null(row);
    else
        add(row, Float8GetDatum(warmth));
}

// The last verdict of a node worker that has stopped reporting may be wrong by now.
bool has_verdict(const Look *seen, const MemberRow *member) {
    return member->has_verdict && !seen->silent;
}

void add_fitness(Row *row, const Look *seen, const MemberRow *member) {
    add_text(row, member->name);
    if (!has_verdict(seen, member))
        return; // fit() adds the nulls
    add_bool(row, member->can_serve);
    add_bool(row, member->can_be_promoted);
    add_codes(row, member->defects);
    add_text(row, member->defect_detail);
    add_interval_us(row, member->promotion_ms * 1000);
    add_bigint_unless_negative(row, member->lag_bytes);
    add_bigint_unless_negative(row, member->replay_lag_bytes);
}

// The row of ha_health with this server's verdict.  It does not depend on the events worker, which a disk can block.
void add_own_defects(Row *row, const Look *seen) {
    add_text(row, "defects");
    for (int i = 0; i < seen->snapshot->member_count; i++) {
        const MemberRow *member = &seen->snapshot->members[i];
        if (!member->self || !has_verdict(seen, member))
            continue;
        const char *codes = member->defects;
        const long count = codes[0] == '\0' ? 0 : 1 + std::count(codes, codes + strlen(codes), ',');
        add(row, Float8GetDatum(static_cast<double>(count)));
        if (count > 0) {
            add_text(row, psprintf("this server %s (%s)", member->defect_detail, codes));
            add_text(row, "Run \"pg_hactl doctor\" on any member: it has a hint for each defect.");
        }
    }
}

// The events worker, which measures the other rows of ha_health, may be among the missing ones.
void put_missing_workers(ReturnSetInfo *result) {
    const MissingWorkers &missing = missing_workers();
    if (missing.count == 0)
        return;
    Row row = {};
    add_text(&row, "missing_workers");
    add(&row, Float8GetDatum(missing.count));
    add_text(&row, psprintf("max_worker_processes leaves no slot for %s", missing.names));
    add_text(&row, psprintf("Raise max_worker_processes by at least %d on all members, and restart them.", missing.count));
    put_row(result, &row);
}

void add_slot(Row *row, const SlotRow *slot, int32 limit_time_s) {
    uint64 now = boot_now_ns();
    int64 away_us = slot->away_since_ns == 0 ? -1 : static_cast<int64>((now - Min(now, slot->away_since_ns)) / 1000);
    add_text(row, slot->name);
    add_text(row, slot->slot_name);
    add_text(row, slot->state);
    add_lsn(row, slot->lsn);
    add_bigint(row, static_cast<int64>(slot->bytes));
    add_bigint(row, static_cast<int64>(slot->limit_bytes));
    if (away_us < 0)
        add_null(row);
    else
        add(row, TimestampTzGetDatum(GetCurrentTimestamp() - away_us));
    add_interval_us(row, away_us);
    add_interval_us(row, limit_time_s < 0 ? -1 : limit_time_s * INT64CONST(1000000));
    add_text(row, slot->reason);
}

void add_primary(Row *row, const Snapshot *snapshot) {
    add_text(row, snapshot->primary_name);
    add_text(row, snapshot->primary_host);
    add_port(row, snapshot->primary_port);
}

void add_cluster(Row *row, const Look *seen) {
    const Snapshot *snapshot = seen->snapshot;
    const char *reason;
    const char *hint;
    explain(seen, &reason, &hint);
    bool failover = snapshot->failover_possible && !seen->silent;
    add_text(row, snapshot->cluster_id);
    add_text(row, guc_node_name);
    add_text(row, snapshot->role[0] != '\0' ? snapshot->role : "passive");
    add_bigint(row, snapshot->term);
    add_primary(row, snapshot);
    add_bool(row, snapshot->quorum && !seen->silent);
    add_int(row, snapshot->member_count);
    add_int(row, snapshot->voters);
    add_lease_left(row);
    add_bool(row, snapshot->synchronous);
    add_text(row, sync_set(snapshot));
    add_int(row, snapshot->write_quorum);
    add_bigint(row, static_cast<int64>(pg_atomic_read_u64(&shared->unprotected_commits)));
    add_text(row, snapshot->config_index == 0 && snapshot->config_term == 0
                      ? nullptr
                      : psprintf("%u." UINT64_FORMAT, snapshot->config_term, snapshot->config_index));
    add_bool(row, snapshot->configuration_in_force);
    add_bool(row, snapshot->paused);
    add_bool(row, failover);
    add_text(row, failover
                      ? nullptr
                      : (seen->silent || snapshot->failover_reason[0] == '\0' || !shared->fence.is_armed() ? reason
                                                                                                           : snapshot->failover_reason));
    add_text(row, reason);
    add_text(row, hint);
    if (snapshot->commit_zones == 0 || seen->silent)
        add_null(row);
    else
        add_int(row, snapshot->commit_zones);
    add_interval_us(row, failover ? snapshot->failover_ms * 1000 : -1);
    add_text(row, seen->silent ? health_no_primary : snapshot->health);
    add_bool(row, snapshot->writable && !seen->silent && (RecoveryInProgress() || lease_holds()));
    add_codes(row, current_problem(seen, snapshot->problems), "\n");
    add_text(row, failover ? snapshot->successor : nullptr);
}

} // namespace

} // namespace pg_ha

using namespace pg_ha;

Datum ha_status(PG_FUNCTION_ARGS) {
    Look seen = look();
    if (seen.snapshot->member_count == 0) {
        const char *reason, *hint;
        explain(&seen, &reason, &hint);
        ereport(NOTICE, (errmsg("%s", reason), hint ? errhint("%s", hint) : 0));
    }
    InitMaterializedSRF(fcinfo, 0);
    for (int i = 0; i < seen.snapshot->member_count; i++) {
        Row row = {};
        add_member(&row, &seen, &seen.snapshot->members[i]);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    }
    return static_cast<Datum>(0);
}

Datum ha_cluster_status(PG_FUNCTION_ARGS) {
    Look seen = look();
    Row row = {};
    add_cluster(&row, &seen);
    return single_row(fcinfo, &row);
}

Datum ha_link_status(PG_FUNCTION_ARGS) {
    Look seen = look();
    InitMaterializedSRF(fcinfo, 0);
    for (int i = 0; i < seen.snapshot->link_count; i++) {
        const LinkRow *link = &seen.snapshot->links[i];
        Row row = {};
        add_text(&row, seen.snapshot->members[link->from].name);
        add_text(&row, seen.snapshot->members[link->to].name);
        add_interval_us(&row, link->rtt_us);
        add_interval_us(&row, aged_us(&seen, link->last_heard_ms));
        add_int(&row, link->missed);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    }
    return static_cast<Datum>(0);
}

Datum ha_event_log(PG_FUNCTION_ARGS) {
    require_library();
    EventRow *events = static_cast<EventRow *>(palloc0(sizeof(EventRow) * ha_events_max));
    int count = read_events(events, ha_events_max);
    InitMaterializedSRF(fcinfo, 0);
    for (int i = 0; i < count; i++) {
        Row row = {};
        add_bigint(&row, static_cast<int64>(events[i].number));
        add(&row, TimestampTzGetDatum(events[i].at));
        add_text(&row, events[i].from_role);
        add_text(&row, events[i].to_role);
        add_bigint(&row, events[i].term);
        add_bigint_unless_negative(&row, events[i].timeline == 0 ? -1 : static_cast<int64>(events[i].timeline));
        add_lsn(&row, events[i].lsn);
        add_text(&row, events[i].reason);
        add_text(&row, events[i].code);
        add_text(&row, events[i].old_primary);
        add_text(&row, events[i].new_primary);
        add_interval_us(&row, events[i].length_ms < 0 ? -1 : events[i].length_ms * 1000);
        add_text(&row, events[i].at_risk);
        add_text(&row, events[i].cause);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    }
    return static_cast<Datum>(0);
}

Datum ha_slot_status(PG_FUNCTION_ARGS) {
    require_library();
    static SlotTable table; // an error must not skip its destructor
    config::raise_on_failure([] { table = read_slots(); });
    InitMaterializedSRF(fcinfo, 0);
    for (const SlotRow &slot : table.rows) {
        Row row = {};
        add_slot(&row, &slot, table.head);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    }
    return static_cast<Datum>(0);
}

Datum ha_health_status(PG_FUNCTION_ARGS) {
    require_library();
    HealthTable *table = static_cast<HealthTable *>(palloc0(sizeof(HealthTable)));
    InitMaterializedSRF(fcinfo, 0);
    put_missing_workers(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo));
    if (!read_health(table))
        return static_cast<Datum>(0);
    const auto put_check = [fcinfo](const HealthRow &check) {
        Row row = {};
        add_text(&row, check.name);
        if (std::isnan(check.value))
            add_null(&row);
        else
            add(&row, Float8GetDatum(check.value));
        add_text(&row, check.problem);
        add_text(&row, check.hint);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    };
    for (const HealthRow &check : table->rows)
        put_check(check);
    if (HealthRow drift; config::read_drift(&drift))
        put_check(drift);
    if (HealthRow failure; config::read_update_failure(&failure))
        put_check(failure);
    for (const Which which : both_repositories)
        if (const BackupStatus backups = backup_status(which); backups.configured)
            for (HealthRow check : backups.checks) {
                make_readable(check.problem);
                put_check(check);
            }
    Look seen = look();
    Row row = {};
    add_own_defects(&row, &seen);
    put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    return static_cast<Datum>(0);
}

Datum ha_fitness_status(PG_FUNCTION_ARGS) {
    Look seen = look();
    InitMaterializedSRF(fcinfo, 0);
    for (int i = 0; i < seen.snapshot->member_count; i++) {
        Row row = {};
        add_fitness(&row, &seen, &seen.snapshot->members[i]);
        put_row(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), &row);
    }
    return static_cast<Datum>(0);
}

Datum ha_is_primary(PG_FUNCTION_ARGS) {
    Look seen = look();
    PG_RETURN_BOOL(is_primary(seen.snapshot));
}

Datum ha_primary(PG_FUNCTION_ARGS) {
    Look seen = look();
    Row row = {};
    add_primary(&row, seen.snapshot);
    return single_row(fcinfo, &row);
}
