// SPDX-License-Identifier: PostgreSQL
#include "problems.hpp"

#include <algorithm>

namespace pg_ha::backup {

namespace {

std::string rough_duration(double seconds) {
    const auto in = [seconds](double unit, const char *name) {
        return std::to_string(std::llround(seconds / unit)) + name;
    };
    if (seconds < 2 * minute_s)
        return in(1, " s");
    if (seconds < 2 * hour_s)
        return in(minute_s, " min");
    return seconds < 2 * day_s ? in(hour_s, " h") : in(day_s, " days");
}

// The next run may be half an interval late, and take as long as the last one.
bool is_overdue(const Run &last, double interval, double now) {
    return now - last.finished > 1.5 * interval + (last.finished - last.started());
}

} // namespace

Problem backup_problem(const Runs &runs, const Policy &policy, double now, double watched_since,
                       double running_seconds) {
    const char *hint = "Check the primary's log, or run \"pg_hactl backup now\" there to see the error.";
    if (const Run *failure = open_failure(runs, Job::backup))
        return {describe(*failure), hint};
    const Run *last = newest_success(runs, Job::backup);
    if (const Run *failure = open_failure(runs, Job::check); failure != nullptr && failure->number >= number_of(last))
        return {describe(*failure), "Run \"pg_hactl backup check\" on the primary to see the error."};
    if (last != nullptr && !last->detail.empty())
        return {describe(*last), "Fix that, and run \"pg_hactl backup now\" on the primary."};
    if (policy.interval == 0)
        return {};
    // A backup that began in time is not late, as long as it would be ended if it hung.
    const double began = policy.stall_timeout > 0 ? now - std::fmax(running_seconds, 0) : now;
    if (last == nullptr && began - watched_since > std::min(policy.interval, hour_s))
        return {"no backup has been completed yet", hint};
    const double longest = policy.window.is_whole_day() ? policy.interval : std::max(policy.interval, day_s);
    if (last != nullptr && is_overdue(*last, longest, began))
        return {"the last backup is " + rough_duration(now - last->finished) + " old", hint};
    return {};
}

Problem test_problem(const Runs &runs, const Policy &policy, double now, double seconds_without_tester) {
    if (const Run *failure = open_failure(runs, Job::test))
        return {describe(*failure), failure->outcome == Outcome::no_space
                                        ? "Free disk space on a standby's host, for one more copy of the data."
                                        : "The backups may not be restorable. Run \"pg_hactl backup now --type full\", "
                                          "then \"pg_hactl backup verify\"."};
    if (policy.test_interval == 0)
        return {};
    const char *hint = "A scheduled test needs a standby that keeps up. Run \"pg_hactl backup verify\" on any member.";
    if (seconds_without_tester >= turn_seconds(policy) && is_time_for_test(runs, policy, now))
        return {"a restore test is due, but no standby can run it", hint};
    const Run *last = newest_success(runs, Job::test);
    if (last != nullptr && is_overdue(*last, policy.test_interval, now))
        return {"the last successful restore test is " + rough_duration(now - last->finished) + " old", hint};
    const auto is_untested = [&](const Run &run) {
        return run.outcome == Outcome::ok && is_overdue(run, std::min(policy.test_interval, day_s), now);
    };
    if (last == nullptr && std::ranges::any_of(runs, is_untested))
        return {"no restore test has been completed yet", hint};
    return {};
}

Problem archive_problem(const Archiving &archiving) {
    const std::string consequence = ", so newer commits cannot be restored";
    if (archiving.is_off)
        return {"archive_mode is off on the primary" + consequence,
                "Run \"pg_hactl backup setup\" again, and restart the members as it says."};
    const char *hint = "Check pg_stat_archiver and the log on the primary.";
    if (archiving.failing_seconds >= minute_s)
        return {"archiving has failed for " + rough_duration(archiving.failing_seconds) + consequence, hint};
    if (archiving.backlog_seconds >= 5 * minute_s)
        return {"archiving is " + rough_duration(archiving.backlog_seconds) + " behind" + consequence, hint};
    return {};
}

// pgBackRest has already repeated each request of a failed copy.
Problem copy_problem(double failures, double backlog_seconds) {
    constexpr double reported_failures = 3;
    const std::string consequence = ", so newer commits cannot be restored from it";
    const char *hint = "Check the primary's log, or run \"pg_hactl backup check\" there to see the error.";
    if (failures >= reported_failures)
        return {"the copy of WAL keeps failing" + consequence, hint};
    if (backlog_seconds >= 5 * minute_s)
        return {"its WAL is " + rough_duration(backlog_seconds) + " behind" + consequence, hint};
    return {};
}

Problem problem_of(Which which, Problem problem) {
    if (which == Which::first || problem.text.empty())
        return problem;
    return {"second repository: " + problem.text, with_second_option(problem.hint)};
}

const char *noun_for(Job job) {
    return job == Job::test ? "restore test" : job == Job::check ? "repository check" : "backup";
}

std::string describe(const Run &run) {
    std::string text = run.job() == Job::backup ? "the " + std::string(name_of(run.kind)) + " " : "the ";
    text.append(noun_for(run.job())).append(" on ").append(run.member);
    if (run.has_failed())
        return text + (run.outcome == Outcome::no_space ? " found too little disk space" : " failed") +
               (run.detail.empty() ? "" : ": " + run.detail);
    text += " succeeded";
    if (!std::isnan(run.seconds))
        text += " in " + rough_duration(run.seconds);
    if (!run.label.empty())
        text += " (" + run.label + ")";
    return run.detail.empty() ? text : text + ", but " + run.detail;
}

} // namespace pg_ha::backup
