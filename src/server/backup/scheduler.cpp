// SPDX-License-Identifier: PostgreSQL
//
// Starts the backup, restore test or repository check that is due on this member, and stops it when it hangs or the
// member's role changes. It runs in the config worker, which a cluster with backups has anyway, so it needs no slot of
// max_worker_processes.
//
// Each repository has a scheduler of its own. If both have a run due, the first repository's starts first.
//
// It must never wait for its child, and a backup must never continue without the lease: the next primary writes to
// the same repository, and pgBackRest's lock covers one host only.
#include "backup.hpp"

#include "config/config.hpp"
#include "config/program.hpp"
#include "config/server.hpp"
#include "copier.hpp"
#include "publisher.hpp"
#include "repository/repository.hpp"
#include "settings.hpp"
#include "shared/drain.hpp"
#include "shared/wake_sources.hpp"
#include "store.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "pgtime.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
}

#include <algorithm>
#include <chrono>
#include <span>

namespace pg_ha::backup {

namespace {

using config::Arguments, config::Ending, config::Program;

// A standby that replays later than this would not see that a test has been run.
constexpr int64 tester_lag_max_ms = 60000;
constexpr double fetch_retry_s = 5;

double wall_clock() {
    return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

double steady_clock() { return static_cast<double>(boot_now_ns()) / 1e9; }

double utc_offset_at(double now) {
    const auto time = static_cast<pg_time_t>(now);
    const pg_tm *local = pg_localtime(&time, session_timezone);
    return local != nullptr ? static_cast<double>(local->tm_gmtoff) : 0;
}

Arguments arguments_for(Which which, Arguments words) {
    words.insert(words.begin(), "backup");
    if (which == Which::second)
        words.emplace_back("--second");
    return words;
}

Arguments arguments_to_run(Which which, Kind kind) {
    if (kind == Kind::verify || kind == Kind::check)
        return arguments_for(which, {name_of(kind), "-D", DataDir, "--scheduled"});
    return arguments_for(which, {"now", "-D", DataDir, "--scheduled", "--type", name_of(kind)});
}

Arguments arguments_to_record(Which which, const Run &failure) {
    return arguments_for(which, {"record", "-D", DataDir, "--reason", failure.detail, "--type", name_of(failure.kind)});
}

bool can_test(const MemberRow &member) {
    return config::is_alive(member) && member.in_recovery && member.streaming && !member.fenced &&
           member.lag_ms < tester_lag_max_ms && strstr(member.defects, "replay_paused") == nullptr;
}

std::vector<Tester> testers_of(const pg_ha::Snapshot &cluster) {
    std::vector<Tester> testers;
    for (const MemberRow &member : std::span(cluster.members, static_cast<std::size_t>(cluster.member_count)))
        if (can_test(member))
            testers.push_back({member.name, member.voter, member.priority});
    return testers;
}

bool archiving_fails(const pg_ha::Snapshot &cluster) {
    return std::any_of(cluster.members, cluster.members + cluster.member_count, [](const MemberRow &member) {
        return member.self && member.resources[Resource::archive_failure] > 0;
    });
}

// Why this member may not run the job now; null if it may. A smart shutdown would wait for pgBackRest's session.
const char *reason_to_stop(Job job) {
    if (ShutdownRequestPending || postmaster_stops())
        return "the server is shutting down";
    if (job == Job::test)
        return RecoveryInProgress() ? nullptr : "this server was promoted";
    if (RecoveryInProgress() || !lease_holds())
        return "this server holds no lease";
    return is_draining() ? "a switchover has begun" : nullptr;
}

// This member's attempts at one job since its last recorded success. pg_hactl may be unable to record them.
struct Attempts {
    std::int64_t success = 0; // the number of that run
    int count = 0;
    double last_end = 0;          // steady_clock()
    std::optional<Run> failure{}; // of the last one, with the number of the newest run before it
};

class Scheduler {
public:
    explicit Scheduler(Which which)
        : which_(which), repository_(repository_id(which)), publisher_(which, wall_clock()) {}

    // `other` is the other repository's scheduler, or null.
    void step(const Scheduler *other) {
        supervise();
        supervise_recorder();
        if (which_ == Which::second)
            copier_.step(is_current() && has_file_ && XLogArchivingActive() && reason_to_stop(Job::backup) == nullptr,
                         archiving_fails_, current_policy().stall_timeout);
        if (steady_clock() >= next_update_ && is_current()) {
            next_update_ = steady_clock() + 1;
            update(other);
        }
        publisher_.send_event();
    }

    bool is_current() const { return repository_ == repository_id(which_); }
    bool is_busy() const { return program_ || recorder_ || copier_.is_busy(); }

private:
    void update(const Scheduler *other) {
        read_runs();
        const auto cluster = config::cluster_snapshot();
        const Policy policy = current_policy();
        const double now = wall_clock();
        archiving_fails_ = archiving_fails(*cluster);
        if (!program_ && cluster->member_count > 0 && has_repository_file())
            if (const std::optional<Kind> kind = due_here(*cluster, policy, now, other))
                start(*kind, *cluster);
        if (!testers_of(*cluster).empty())
            tester_seen_ = steady_clock();
        const char *running = !program_ ? "" : started_.job() == Job::backup ? "backup" : name_of(started_.kind);
        OwnState own = {running, fetch_error_, steady_clock() - tester_seen_, copier_.copied_segments()};
        if (program_ && started_.job() == Job::backup)
            own.backup_seconds = steady_clock() - started_at_;
        if (which_ == Which::second && !RecoveryInProgress())
            own.copy_failures = copier_.failures();
        publisher_.publish(runs_with_own_failures(), policy, *cluster, own, now);
    }

    // Two backups or restore tests at once would share one disk. Both need recent WAL, so they would only fail or hang
    // while the copy to the second repository does.
    bool must_wait(const Scheduler *other) const {
        if (other != nullptr && other->program_ && other->started_.job() != Job::check)
            return true;
        return which_ == Which::second && backup_status(which_).checks[restorable_lag_check].problem[0] != '\0';
    }

    void read_runs() {
        guarded([] {
            SetCurrentStatementStartTimestamp();
            StartTransactionCommand();
        });
        runs_ = stored_runs();
        guarded([] { CommitTransactionCommand(); });
        std::erase_if(runs_, [this](const Run &run) { return run.repository != repository_; });
        publisher_.note_new_runs(runs_);
        runs_ = valid_runs(std::move(runs_));
    }

    // A member that has joined, or was down during the setup, gets the file from the others.
    bool has_repository_file() {
        if (steady_clock() < next_fetch_)
            return false;
        try {
            ensure_repository_file(repository_);
            has_file_ = true;
            fetch_error_.clear();
        } catch (const std::runtime_error &error) {
            next_fetch_ = steady_clock() + fetch_retry_s;
            if (std::exchange(fetch_error_, error.what()) != error.what())
                log(fetch_error_);
        }
        return fetch_error_.empty();
    }

    std::optional<Kind> due_here(const pg_ha::Snapshot &cluster, const Policy &policy, double now,
                                 const Scheduler *other) {
        const Job job = RecoveryInProgress() ? Job::test : Job::backup;
        Attempts &attempts = attempts_at(job);
        if (const std::int64_t success = number_of(newest_success(runs_, job)); success != attempts.success)
            attempts = {.success = success};
        const bool must_pause =
            attempts.count > 0 && steady_clock() < attempts.last_end + retry_delay(job, policy, attempts.count);
        if (job == Job::test)
            return has_turn(cluster, policy, now) && !must_pause && !must_wait(other) ? std::optional(Kind::verify)
                                                                                      : std::nullopt;
        const bool is_ready = XLogArchivingActive() && !cluster.handing_over && shared->fence.is_settled();
        if (!is_ready)
            return std::nullopt;
        const double offset = utc_offset_at(now), skipped = std::max(offset - utc_offset_at(now - hour_s), 0.0);
        if (const std::optional<Kind> kind = backup_due(runs_, policy, now, offset, skipped); kind && !must_pause) {
            // A backup to the first repository always starts, because it ends another one that hangs.
            if (which_ == Which::second && must_wait(other))
                return std::nullopt;
            return must_check_first() ? Kind::check : *kind;
        }
        return is_time_for_check(policy) ? std::optional(Kind::check) : std::nullopt;
    }

    // A restore rolls the runs back, so they may name a backup that has expired. A long backup would hide that.
    bool must_check_first() {
        return which_ == Which::second && attempts_at(Job::check).last_end == 0 &&
               newest_success(runs_, Job::backup) != nullptr;
    }

    // The first check comes early, because a failover may have left a gap in the archive.
    bool is_time_for_check(const Policy &policy) {
        if (!primary_since_)
            primary_since_ = steady_clock();
        if (policy.interval == 0 || newest_success(runs_, Job::backup) == nullptr)
            return false;
        const double last = attempts_at(Job::check).last_end;
        return steady_clock() >= (last > 0 ? last + check_interval(policy)
                                           : *primary_since_ + std::min(minute_s, check_interval(policy)));
    }

    bool has_turn(const pg_ha::Snapshot &cluster, const Policy &policy, double now) {
        const std::vector<std::string> line = testers_in_line(runs_, policy, now, testers_of(cluster));
        if (std::exchange(line_, line) != line)
            line_since_ = steady_clock();
        const auto place = std::ranges::find(line, cluster.node_name);
        return place != line.end() &&
               steady_clock() >= line_since_ + static_cast<double>(place - line.begin()) * turn_seconds(policy);
    }

    void start(Kind kind, const pg_ha::Snapshot &cluster) {
        started_ = {.number = runs_.empty() ? 0 : runs_.back().number, .kind = kind, .member = cluster.node_name};
        if (reason_to_stop(started_.job()) != nullptr)
            return;
        program_.emplace(arguments_to_run(which_, kind));
        started_at_ = steady_clock();
        if (kind != Kind::check)
            log(std::string("starting a scheduled ") + noun_for(started_.job()));
    }

    void supervise() {
        if (!program_)
            return;
        const Job job = started_.job();
        if (const std::optional<Ending> ending = program_->result()) {
            const bool was_stopped = program_->was_stopped();
            program_.reset();
            next_update_ = std::min(next_update_, steady_clock() + 0.1);
            if (!was_stopped)
                note_end(*ending);
            return;
        }
        if (const double timeout = current_policy().stall_timeout;
            !program_->was_stopped() && program_->hangs(timeout)) {
            program_->stop();
            note_end({"it made no progress for " + std::to_string(std::llround(timeout)) + " s, and was ended", true});
        }
        const std::string change = std::string(setting_of(which_)) + " has changed";
        const char *reason = is_current() ? reason_to_stop(job) : change.c_str();
        if (reason != nullptr && !program_->was_stopped())
            log(std::string("stopping the scheduled ") + noun_for(job) + ": " + reason);
        if (reason != nullptr || program_->was_stopped())
            program_->stop();
    }

    // After a signal, pg_hactl has recorded nothing. The other members would wait for its test, and raise no alert.
    // A recorded failure of a check would mean that the backups are lost.
    void note_end(const Ending &ending) {
        Attempts &attempts = attempts_at(started_.job());
        // A backup that was postponed for the other repository's has not failed, so its pause does not grow.
        attempts.count = started_.job() == Job::backup && ending.failure.empty() ? 1 : attempts.count + 1;
        attempts.last_end = steady_clock();
        attempts.failure.reset();
        if (ending.failure.empty())
            return;
        Run &failure = attempts.failure.emplace(started_);
        failure.outcome = Outcome::failed;
        failure.finished = wall_clock();
        failure.detail = ending.failure;
        log(describe(failure));
        if (ending.by_signal && failure.job() != Job::check && !recorder_)
            recorder_.emplace(arguments_to_record(which_, failure));
    }

    void supervise_recorder() {
        if (recorder_ && recorder_->result())
            recorder_.reset();
        if (recorder_ && (recorder_->was_stopped() || !is_current() || recorder_->hangs(minute_s)))
            recorder_->stop();
    }

    // A failure that pg_hactl could not record is shown on this member, until the job has a newer result.
    Runs runs_with_own_failures() const {
        Runs runs = runs_;
        for (const Attempts &attempts : attempts_) {
            const std::optional<Run> &failure = attempts.failure;
            const auto replaces_it = [&failure](const Run &run) {
                return run.job() == failure->job() && run.outcome != Outcome::running && run.number > failure->number;
            };
            if (failure && std::ranges::none_of(runs_, replaces_it))
                runs.push_back(*failure);
        }
        return runs;
    }

    Attempts &attempts_at(Job job) { return attempts_.at(static_cast<std::size_t>(job)); }

    void log(const std::string &text) const { config::emit(LOG, "pg_ha: " + problem_of(which_, {text}).text); }

    Which which_;
    std::string repository_;
    Publisher publisher_;
    Copier copier_;
    Runs runs_;
    double next_update_ = 0, next_fetch_ = 0;
    std::string fetch_error_;
    bool has_file_ = false;
    bool archiving_fails_ = false;

    std::optional<Program> program_, recorder_;
    Run started_; // of program_, with the number of the newest run before it
    double started_at_ = 0;
    std::array<Attempts, 3> attempts_;
    std::optional<double> primary_since_;
    double tester_seen_ = steady_clock();

    std::vector<std::string> line_;
    double line_since_ = 0;
};

std::unique_ptr<Scheduler> first_scheduler, second_scheduler;

bool is_wanted() { return guc_backup_repository[0] != '\0' || first_scheduler || second_scheduler; }

void step_scheduler(Which which, std::unique_ptr<Scheduler> &scheduler, const Scheduler *other) {
    if (scheduler && !scheduler->is_current() && !scheduler->is_busy())
        scheduler.reset();
    if (!scheduler && repository_id(which)[0] != '\0')
        scheduler = std::make_unique<Scheduler>(which);
    if (scheduler)
        scheduler->step(other);
    else if (backup_status(which).configured)
        backup_state->status(which).write(empty_backup_status(false));
}

// An error must not end the worker, which also keeps the configuration.
void step() {
    static std::string logged;
    const Failure failure = run_cpp([] {
        step_scheduler(Which::first, first_scheduler, second_scheduler.get());
        step_scheduler(Which::second, second_scheduler, first_scheduler.get());
    });
    if (!failure.failed)
        return;
    guarded([] { AbortCurrentTransaction(); });
    if (std::exchange(logged, failure.text) != failure.text && !ShutdownRequestPending)
        config::emit(LOG, std::string("pg_ha: could not check the backup schedule: ") + failure.text);
}

} // namespace

config::Guest scheduler() { return {is_wanted, step}; }

void request_state() { RequestAddinShmemSpace(MAXALIGN(sizeof(BackupState))); }

void create_state() {
    bool found = false;
    backup_state = static_cast<BackupState *>(ShmemInitStruct("pg_ha backup", sizeof(BackupState), &found));
    if (!found)
        memset(static_cast<void *>(backup_state), 0, sizeof(BackupState));
}

// A restored copy has the setting, but is not a member.
void publish_first_status() {
    const bool is_member = shared->fence.is_armed();
    for (const Which which : both_repositories)
        backup_state->status(which).write(empty_backup_status(is_member && repository_id(which)[0] != '\0'));
}

} // namespace pg_ha::backup
