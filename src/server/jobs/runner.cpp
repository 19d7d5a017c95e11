// SPDX-License-Identifier: PostgreSQL
//
// The primary starts pg_hactl for the running job, and copies its output into the job's row. A server that stops being
// the primary ends the command. The next primary finds the row and starts the same command, which continues where it
// stopped. A rolling restart passes its own switchover in that way.
//
// The commits wait for no standby, so the next primary may repeat a job that has just ended. A backup must never
// continue without the lease, and no command may run beside the previous one on this server.
#include "runner.hpp"

#include "command.hpp"
#include "os/strings.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/wake_sources.hpp"
#include "start/restart.hpp"
#include "store.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "postmaster/interrupt.h"
#include "utils/guc.h"
#include "utils/timestamp.h"
}

namespace pg_ha::jobs {

namespace {

constexpr uint64 update_interval_ns = config::second_ns / 2;

// A job that makes its primary fail must come to an end.
constexpr int starts_max = 6;

struct Run {
    explicit Run(const Job &job)
        : id(job.id), needs_lease(job.command.starts_with("backup")),
          program(for_this_server(os::split(job.command, ' '), job.starts > 0),
                  {file.descriptor(), file.descriptor()}) {}

    int64 id;

    // The switchover of a rolling restart ends the lease. If it is cancelled, the command has to report that.
    bool needs_lease;

    MemoryFile file;
    config::Program program;
    std::optional<config::Ending> ending;

    // The output that is not in the job's row yet.
    std::string unsaved;
};

std::optional<Run> run;
bool may_have_job = false;

bool server_stops() { return ShutdownRequestPending || postmaster_stops(); }
bool may_run() { return !server_stops() && !RecoveryInProgress() && lease_holds(); }

// Stores nothing while the command prints nothing.
void save_progress(Job job, Run &present) {
    if (present.unsaved.empty() && !present.ending)
        return;
    job.output += present.unsaved;
    if (present.ending) {
        job.state = present.ending->failure.empty() ? job_done : job_failed;
        if (job.state == job_failed && error_in(job.output).empty())
            job.fail(present.ending->failure);
        const std::string error = error_in(job.output);
        config::emit(LOG, "pg_ha: job " + std::to_string(job.id) + " has ended: " + job.state, error);
    }
    store_job(job);
}

// Returns whether the command is to start.
bool claim(Job job) {
    if (job.starts == starts_max)
        job.fail("the job was interrupted " + std::to_string(starts_max) + " times");
    // Another attempt to lower a limit would stop writes again, and fail again.
    else if (job.member == guc_node_name && PgStartTime > job.requested_at && restart_failure() != nullptr)
        job.fail(job.member + " did not start with the new settings, and runs with the previous ones: " +
                 restart_failure() + "\nHINT:  Correct the settings, or revert them with ha_config_undo().");
    else if (job.starts > 0)
        job.output += std::string("continuing on ") + guc_node_name + "\n";
    job.member = guc_node_name;
    job.starts++;
    store_job(job);
    return job.state == job_running;
}

void update() {
    guarded([] {
        SetCurrentStatementStartTimestamp();
        StartTransactionCommand();
        XactReadOnly = false;
        (void)set_config_option("synchronous_commit", "local", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR,
                                false);
    });
    // The holder of the lock may be about to commit a job.
    const bool is_locked = try_lock_jobs();
    const std::optional<Job> job = is_locked ? running_job() : std::nullopt;
    may_have_job = job || !is_locked;
    const bool saves = job && run && run->id == job->id && !run->program.was_stopped();
    if (saves)
        save_progress(*job, *run);
    const bool starts = job && !run && claim(*job);
    guarded([] { CommitTransactionCommand(); });

    if (starts)
        run.emplace(*job);
    else if (run && is_locked && run->ending)
        run.reset();
    else if (saves)
        run->unsaved.clear();
    else if (run && is_locked) // it was cancelled
        run->program.stop();
}

// A command that fails while this server stops being the primary has not failed by its own fault.
void supervise() {
    if (!run->ending)
        run->ending = run->program.result();
    run->unsaved += run->file.take();
    const bool must_end = server_stops() || (run->needs_lease && !may_run()) || run->program.was_stopped();
    if (must_end && run->ending)
        run.reset();
    else if (must_end)
        run->program.stop();
}

// An error must not end the worker, which also keeps the configuration.
void step() {
    static uint64 due_ns = 0;
    static std::string logged;
    const Failure failure = run_cpp([] {
        if (run)
            supervise();
        if (!may_run() || is_draining() || !shared->fence.is_settled()) {
            may_have_job = !RecoveryInProgress();
        } else if (boot_now_ns() >= due_ns) {
            due_ns = boot_now_ns() + update_interval_ns;
            update();
        }
    });
    if (!failure.failed)
        return;
    guarded([] { AbortCurrentTransaction(); });
    if (std::exchange(logged, failure.text) != failure.text && may_run())
        config::emit(LOG, std::string("pg_ha: could not run a job: ") + failure.text);
}

} // namespace

config::Guest runner() {
    return {[] { return may_have_job || run.has_value(); }, step};
}

} // namespace pg_ha::jobs
