// SPDX-License-Identifier: PostgreSQL
#include "publisher.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <span>

namespace pg_ha::backup {

namespace {

constexpr std::size_t waiting_events_max = 20;

// A heartbeat carries a position that was read a moment before it was sent.
constexpr double heartbeat_delay_s = 1;

template <std::size_t size> void copy_text(char (&to)[size], const std::string &from) {
    strlcpy(to, from.c_str(), size);
}

void copy_runs(BackupStatus &status, const Runs &runs, double archived_until) {
    if (const Run *backup = newest_success(runs, Job::backup)) {
        status.last_backup_at = backup->finished;
        copy_text(status.last_backup_label, backup->label);
        const Run *check = newest_success(runs, Job::check);
        status.restorable_from = (number_of(check) > backup->number ? check : backup)->restorable_from;
        status.restorable_to = std::fmax(std::fmax(status.restorable_from, backup->started()), archived_until);
    }
    if (const Run *full = newest_full_backup(runs))
        status.last_full_backup_at = full->finished;
    if (const Run *test = newest_success(runs, Job::test)) {
        status.last_test_at = test->finished;
        status.restore_seconds = test->restore_seconds;
    }
    if (const Run *failure = newest(runs, [](const Run &run) { return run.has_failed(); })) {
        status.last_failure_at = failure->finished;
        copy_text(status.last_failure, describe(*failure));
    }
}

// A delayed standby has not seen the newest runs, and must not call them overdue.
double own_replay_lag_s(const pg_ha::Snapshot &cluster) {
    for (const MemberRow &member : std::span(cluster.members, static_cast<std::size_t>(cluster.member_count)))
        if (member.self && member.lag_ms > 0)
            return static_cast<double>(member.lag_ms) / 1e3;
    return 0;
}

// The backups of both repositories wait for each other, so one value serves both.
double backup_seconds(const pg_ha::Snapshot &cluster) {
    for (const MemberRow &member : std::span(cluster.members, static_cast<std::size_t>(cluster.member_count)))
        if (member.is_primary)
            return member.resources[Resource::backup_seconds];
    return NAN;
}

} // namespace

void Publisher::note_new_runs(const Runs &stored) {
    for (const Run &run : stored) {
        if (!noted_number_ || run.number <= *noted_number_ || run.outcome == Outcome::running)
            continue;
        const std::string text = problem_of(which_, {describe(run)}).text;
        if (run.job() == Job::test)
            add_event(run.has_failed() ? "restore_test_failed" : "restore_test_done", text);
        else if (run.job() == Job::backup || run.has_failed())
            add_event(run.has_failed() ? "backup_failed" : "backup_done", text);
    }
    noted_number_ = stored.empty() ? 0 : stored.back().number;
}

void Publisher::publish(const Runs &runs, const Policy &policy, const pg_ha::Snapshot &cluster, const OwnState &own,
                        double now) {
    const double replayed = now - own_replay_lag_s(cluster);
    BackupStatus status = empty_backup_status(true);
    const auto set_problem = [&](BackupCheck check, const Problem &found) {
        const Problem problem = problem_of(which_, found);
        copy_text(status.checks[check].problem, problem.text);
        copy_text(status.checks[check].hint, problem.hint);
    };
    set_problem(restorable_lag_check, observe_primary(cluster, now));
    set_problem(backup_age_check, backup_problem(runs, policy, replayed, watched_since_, backup_seconds(cluster)));
    set_problem(restore_test_age_check, test_problem(runs, policy, replayed, own.seconds_without_tester));
    copy_runs(status, runs, archive_.archived_until());
    if (!own.fetch_error.empty())
        set_problem(backup_age_check,
                    {own.fetch_error, "This member cannot archive without it. Run \"pg_hactl backup setup\" again."});
    copy_text(status.running, own.running);
    status.copied_segments = own.copied_segments;
    status.copy_failures = own.copy_failures;
    status.backup_seconds = own.backup_seconds;
    backup_state->status(which_).write(status);
    if (!RecoveryInProgress()) // every member sees the same problems, and a webhook should get each one once
        note_problems();
}

void Publisher::send_event() {
    if (events_.empty() || backup_state->note.version() != pg_atomic_read_u32(&backup_state->note_taken))
        return;
    backup_state->note.write(events_.front());
    events_.pop_front();
    wake_latch(shared->manager_latch);
}

Problem Publisher::observe_primary(const pg_ha::Snapshot &cluster, double now) {
    for (const MemberRow &member : std::span(cluster.members, static_cast<std::size_t>(cluster.member_count))) {
        if (!member.is_primary || strcmp(member.role, "primary") != 0 || member.lsn == 0 || member.last_heard_ms < 0)
            continue;
        const double age = static_cast<double>(boot_now_ns() - cluster.taken_ns) / 1e9 +
                           static_cast<double>(member.last_heard_ms) / 1e3;
        const double seen = now - age - heartbeat_delay_s;
        if (which_ == Which::second) {
            const auto copied = static_cast<uint64>(std::fmax(member.resources[Resource::copied_segments], 0));
            archive_.observe(seen, member.lsn, copied * wal_segment_size, wal_segment_size);
            return copy_problem(member.resources[Resource::copy_failures], now - archive_.backlog_since());
        }
        if (member.archived_timeline != 0) // a new primary reports no position at first
            archive_.observe(seen, member.lsn, member.archived_lsn, wal_segment_size);
        return archive_problem({.is_off = member.resources[Resource::archive_mode] == 0,
                                .failing_seconds = member.resources[Resource::archive_failure],
                                .backlog_seconds = now - archive_.backlog_since()});
    }
    return {};
}

void Publisher::add_event(const char *code, const std::string &text) {
    if (events_.size() == waiting_events_max)
        events_.pop_front();
    ManagerNote &note = events_.emplace_back();
    copy_text(note.code, code);
    copy_text(note.text, text);
}

void Publisher::note_problems() {
    const BackupStatus status = backup_status(which_);
    for (std::size_t check = 0; check < backup_checks; check++) {
        const HealthRow &row = status.checks[check];
        const bool has_problem = row.problem[0] != '\0';
        if (std::exchange(noted_problems_.at(check), has_problem) == has_problem)
            continue;
        if (has_problem)
            add_event("problem", std::string(row.problem) + ": " + row.hint);
        else
            add_event("problem_over", row.name);
    }
}

} // namespace pg_ha::backup
