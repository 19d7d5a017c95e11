// SPDX-License-Identifier: PostgreSQL
#include "store.hpp"

#include "config/store.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/heapam.h"
#include "access/xlog.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
}

#include <algorithm>

namespace pg_ha::jobs {

namespace {

constexpr int64 jobs_kept = 100;
constexpr std::size_t output_bytes_max = 4096;

// pg_hactl prints a line at least once a minute.
constexpr int silence_minutes_max = 15;

constexpr int job_columns = 9;

Oid jobs_relation() { return config::extension_view_with("requested_by"); }

// Whole lines, unless one fills the limit.
std::string end_of(std::string output) {
    if (output.size() > output_bytes_max) {
        output.erase(0, output.size() - output_bytes_max);
        output.erase(0, output.find('\n') + 1);
    }
    guarded([&output] { make_readable(output.data()); });
    return output;
}

} // namespace

void Job::fail(const std::string &reason) {
    state = job_failed;
    output.append(error_prefix).append(reason).append("\n");
}

// A job that was silent for long must not surprise an operator, as after a restore or a stop of all members. A standby
// may only be behind.
std::vector<Job> stored_jobs() {
    std::vector<Job> jobs;
    if (const Oid store = jobs_relation(); OidIsValid(store))
        config::scan_view(store, job_columns, [&jobs](Relation, HeapTuple, const Datum *values) {
            Job &job = jobs.emplace_back();
            job.id = DatumGetInt64(*values++);
            job.command = TextDatumGetCString(*values++);
            job.state = TextDatumGetCString(*values++);
            job.requested_by = TextDatumGetCString(*values++);
            job.requested_at = DatumGetTimestampTz(*values++);
            job.updated_at = DatumGetTimestampTz(*values++);
            job.member = TextDatumGetCString(*values++);
            job.starts = DatumGetInt32(*values++);
            job.output = TextDatumGetCString(*values);
        });
    std::ranges::sort(jobs, {}, &Job::id);
    for (Job &job : jobs)
        if (job.state == job_running && !RecoveryInProgress() &&
            GetCurrentTimestamp() - job.updated_at > silence_minutes_max * USECS_PER_MINUTE)
            job.fail("the job was abandoned, because no primary has run it for " + std::to_string(silence_minutes_max) +
                     " minutes");
    return jobs;
}

std::optional<Job> running_job() {
    const std::vector<Job> jobs = stored_jobs();
    return !jobs.empty() && jobs.back().state == job_running ? std::optional(jobs.back()) : std::nullopt;
}

void lock_jobs() {
    const Oid store = jobs_relation();
    if (!OidIsValid(store))
        throw config::Refusal("the database \"postgres\" has no relation \"ha_job_store\"", "",
                              "Run ALTER EXTENSION pg_ha UPDATE there.", ERRCODE_UNDEFINED_TABLE);
    guarded([store] { LockRelationOid(store, ExclusiveLock); });
}

bool try_lock_jobs() {
    const Oid store = jobs_relation();
    bool is_locked = true;
    if (OidIsValid(store))
        guarded([&is_locked, store] { is_locked = ConditionalLockRelationOid(store, ExclusiveLock); });
    return is_locked;
}

void store_job(const Job &job) {
    const Oid store = jobs_relation();
    config::scan_view(store, job_columns, [&job](Relation relation, HeapTuple tuple, const Datum *values) {
        if (const int64 id = DatumGetInt64(values[0]); id == job.id || id <= job.id - jobs_kept)
            simple_heap_delete(relation, &tuple->t_self);
    });
    const std::string output = end_of(job.output);
    guarded([&] {
        Datum values[job_columns] = {Int64GetDatum(job.id),
                                     CStringGetTextDatum(job.command.c_str()),
                                     CStringGetTextDatum(job.state.c_str()),
                                     CStringGetTextDatum(job.requested_by.c_str()),
                                     TimestampTzGetDatum(job.requested_at),
                                     TimestampTzGetDatum(GetCurrentTimestamp()),
                                     CStringGetTextDatum(job.member.c_str()),
                                     Int32GetDatum(job.starts),
                                     CStringGetTextDatum(output.c_str())};
        PushActiveSnapshot(GetTransactionSnapshot()); // for TOAST; a worker has none
        config::insert_row(store, values);
        PopActiveSnapshot();
    });
}

} // namespace pg_ha::jobs
