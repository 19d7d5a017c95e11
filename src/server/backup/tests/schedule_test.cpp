// SPDX-License-Identifier: PostgreSQL
//
// What is due, where it runs, and what is reported.
#include "backup/archive_clock.hpp"
#include "backup/problems.hpp"
#include "member/work_meter.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <csignal>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::backup {
namespace {

using Names = std::vector<std::string>;

constexpr double midnight = 20000 * day_s;
constexpr Policy daily{.interval = day_s, .full_interval = 7 * day_s, .test_interval = 7 * day_s};

struct History {
    Runs runs;

    History &add(Kind kind, Outcome outcome, double started, const char *member = "db1", double seconds = 60) {
        const std::int64_t number = runs.empty() ? 1 : runs.back().number + 1;
        const Run run{number, kind, outcome, member, started + seconds, seconds};
        const std::vector<std::int64_t> obsolete = obsolete_runs(runs, run);
        std::erase_if(runs, [&obsolete](const Run &old) { return std::ranges::count(obsolete, old.number) > 0; });
        runs.push_back(run);
        return *this;
    }

    Names line_at(double now, std::vector<Tester> testers = {{"db2"}, {"db3"}}) const {
        return testers_in_line(runs, daily, now, std::move(testers));
    }
};

History with_backup() { return History().add(Kind::full, Outcome::ok, midnight); }

Policy with_window(const char *window, double interval = day_s) {
    Policy policy = daily;
    policy.interval = interval;
    policy.window = parse_window(window).value_or(Window{});
    return policy;
}

// Starts each backup 7 minutes after it is due, and returns all of them.
Runs follow_schedule(const Policy &policy, int days) {
    History history = with_backup();
    for (int step = 1; step < days * 24 * 60 / 7; step++)
        if (const std::optional<Kind> kind = backup_due(history.runs, policy, midnight + step * 7 * minute_s, 0))
            history.add(*kind, Outcome::ok, midnight + ++step * 7 * minute_s);
    return history.runs;
}

TEST(BackupSchedule, the_first_backup_is_full_and_does_not_wait_for_the_window) {
    EXPECT_EQ(backup_due({}, with_window("02:00-05:00"), midnight + 12 * hour_s, 0), Kind::full);
    EXPECT_EQ(backup_due({}, with_window("", 0), midnight, 0), std::nullopt);
}

TEST(BackupSchedule, a_backup_is_due_by_the_age_of_the_last_success) {
    History history = with_backup();
    EXPECT_EQ(backup_due(history.runs, daily, midnight + day_s - 1, 0), std::nullopt);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + day_s, 0), Kind::diff);
    history.add(Kind::diff, Outcome::failed, midnight + day_s).add(Kind::verify, Outcome::ok, midnight + day_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + day_s + 61, 0), Kind::diff);
}

TEST(BackupSchedule, a_time_from_a_wrong_clock_does_not_stop_it) {
    EXPECT_EQ(backup_due(with_backup().runs, daily, midnight - 5, 0), std::nullopt);
    EXPECT_EQ(backup_due(with_backup().runs, daily, midnight - 365 * day_s, 0), Kind::full);
}

TEST(BackupSchedule, every_seventh_backup_is_full) {
    const Runs runs = follow_schedule(with_window("02:00-05:00"), 60);
    for (std::size_t i = 2; i < runs.size(); i++)
        EXPECT_EQ(runs[i].kind, i % 7 == 1 ? Kind::full : Kind::diff) << i;
    Policy always_full = daily;
    always_full.full_interval = 0;
    EXPECT_EQ(backup_due(with_backup().runs, always_full, midnight + day_s, 0), Kind::full);
}

TEST(BackupSchedule, late_starts_do_not_creep_out_of_the_window) {
    for (const int days : {1, 3}) {
        const Runs runs = follow_schedule(with_window("23:30-00:30", days * day_s), 120);
        ASSERT_GE(runs.size(), 120U / days);
        for (std::size_t i = 2; i < runs.size(); i++) {
            EXPECT_NEAR(runs[i].started() - runs[i - 1].started(), days * day_s, 15 * minute_s) << i;
            EXPECT_LT(std::fmod(runs[i].started() + 30 * minute_s, day_s), hour_s) << i;
        }
    }
}

TEST(BackupSchedule, the_window_is_in_local_time) {
    const Policy policy = with_window("02:00-05:00");
    const double now = midnight + 3 * day_s;
    EXPECT_EQ(backup_due(with_backup().runs, policy, now, 0), std::nullopt);
    EXPECT_EQ(backup_due(with_backup().runs, policy, now, 2 * hour_s), Kind::diff);
    EXPECT_EQ(backup_due(with_backup().runs, policy, now, 5 * hour_s), std::nullopt);
}

TEST(BackupSchedule, a_window_in_the_hour_that_summer_time_skips_opens_later) {
    const Policy policy = with_window("02:00-03:00");
    const Runs runs = History().add(Kind::full, Outcome::ok, midnight + 2 * hour_s + 5).runs;
    const double change = midnight + day_s + 2 * hour_s;
    EXPECT_EQ(backup_due(runs, policy, change, hour_s), std::nullopt);
    EXPECT_EQ(backup_due(runs, policy, change, hour_s, hour_s), Kind::diff);
    EXPECT_EQ(backup_due(runs, with_window("04:00-05:00"), change, hour_s, hour_s), std::nullopt);
}

TEST(BackupSchedule, windows_are_parsed_strictly) {
    for (const char *text : {"", "2:00-5:30", " 22:00 - 05:00 ", "00:00-24:00"})
        EXPECT_TRUE(parse_window(text)) << text;
    for (const char *text : {" ", "-", "2-5", "02:00", "02:00-02:00", "02:60-03:00", "24:00-01:00", "1:00-24:01",
                             "1:0-2:00", "1:00-2:00pm", "1:00-2:00-3:00", ":00-1:00", "1:-5-2:00", "001:00-2:00"})
        EXPECT_FALSE(parse_window(text)) << text;
    EXPECT_EQ(with_window("22:00-05:00").window.length, 7 * hour_s);
}

TEST(BackupSchedule, the_backup_after_a_failed_restore_test_is_full) {
    History history = with_backup();
    history.add(Kind::verify, Outcome::no_space, midnight + hour_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + day_s, 0), Kind::diff);
    history.add(Kind::verify, Outcome::failed, midnight + 2 * hour_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + day_s, 0), Kind::full);
}

// Each full backup expires an older one, which may be the last from before a corruption.
TEST(BackupSchedule, a_series_of_failed_restore_tests_causes_only_one_full_backup) {
    History history = with_backup().add(Kind::verify, Outcome::failed, midnight + hour_s);
    history.add(Kind::full, Outcome::ok, midnight + day_s).add(Kind::verify, Outcome::failed, midnight + 25 * hour_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + 2 * day_s, 0), Kind::diff);
    history.add(Kind::verify, Outcome::ok, midnight + 26 * hour_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + 2 * day_s, 0), Kind::diff);
    history.add(Kind::verify, Outcome::failed, midnight + 27 * hour_s);
    EXPECT_EQ(backup_due(history.runs, daily, midnight + 2 * day_s, 0), Kind::full);
}

TEST(BackupSchedule, retries_slow_down_up_to_a_limit) {
    EXPECT_EQ(retry_delay(Job::backup, daily, 1), minute_s);
    EXPECT_EQ(retry_delay(Job::backup, daily, 3), 4 * minute_s);
    EXPECT_EQ(retry_delay(Job::backup, daily, 5000), hour_s);
    EXPECT_EQ(retry_delay(Job::backup, with_window("", 20), 5), 5);
    EXPECT_EQ(retry_delay(Job::test, daily, 5000), day_s);
}

TEST(TestSchedule, a_test_follows_the_first_backup_and_then_the_interval) {
    EXPECT_EQ(History().line_at(midnight), Names{});
    History history = with_backup();
    EXPECT_EQ(history.line_at(midnight + 61), (Names{"db2", "db3"}));
    history.add(Kind::verify, Outcome::ok, midnight + 100, "db2").add(Kind::diff, Outcome::ok, midnight + day_s);
    EXPECT_EQ(history.line_at(midnight + 7 * day_s), Names{});
    EXPECT_EQ(history.line_at(midnight + 7 * day_s + 100), (Names{"db2", "db3"}));
}

TEST(TestSchedule, the_standby_that_is_least_likely_to_be_promoted_comes_first) {
    EXPECT_EQ(with_backup().line_at(midnight + 61, {{"a", true, 100}, {"b", true, 1}, {"c", false, 100}}),
              (Names{"c", "b", "a"}));
}

TEST(TestSchedule, a_running_test_keeps_the_others_out_while_its_standby_is_up) {
    const History history = with_backup().add(Kind::verify, Outcome::running, midnight + 100, "db3");
    EXPECT_EQ(history.line_at(midnight + day_s), Names{"db3"});
    EXPECT_EQ(history.line_at(midnight + day_s, {{"db2"}}), Names{"db2"});
}

TEST(TestSchedule, a_standby_without_space_is_replaced_at_once) {
    History history = with_backup().add(Kind::verify, Outcome::no_space, midnight + 100, "db2", 0);
    EXPECT_EQ(history.line_at(midnight + 101), Names{"db3"});
    history.add(Kind::verify, Outcome::no_space, midnight + 102, "db3", 0);
    EXPECT_EQ(history.line_at(midnight + 103), Names{});
    EXPECT_EQ(history.line_at(midnight + hour_s), (Names{"db2", "db3"}));
}

TEST(TestSchedule, a_failed_test_is_repeated_elsewhere_after_a_delay_or_a_new_backup) {
    History history = with_backup().add(Kind::verify, Outcome::ok, midnight + 90, "db2", 0);
    history.add(Kind::verify, Outcome::failed, midnight + 100, "db2", 0);
    EXPECT_EQ(history.line_at(midnight + 99 + 15 * minute_s), Names{});
    EXPECT_EQ(history.line_at(midnight + 100 + 15 * minute_s), (Names{"db3", "db2"}));
    history.add(Kind::full, Outcome::ok, midnight + 110);
    EXPECT_EQ(history.line_at(midnight + 180), (Names{"db3", "db2"}));
}

TEST(StoredRuns, failures_never_push_out_the_last_successes) {
    History history = with_backup().add(Kind::diff, Outcome::ok, midnight);
    history.add(Kind::verify, Outcome::running, midnight).add(Kind::verify, Outcome::ok, midnight);
    for (int i = 0; i < 300; i++)
        history.add(Kind::diff, Outcome::failed, midnight);
    EXPECT_EQ(history.runs.size(), 203U);
    EXPECT_EQ(number_of(newest_full_backup(history.runs)), 1);
    EXPECT_EQ(number_of(newest_success(history.runs, Job::backup)), 2);
    EXPECT_EQ(number_of(newest_success(history.runs, Job::test)), 4);
}

TEST(BackupProblems, a_missing_an_old_and_a_failed_backup_are_reported) {
    EXPECT_EQ(backup_problem({}, daily, midnight + 60, midnight).text, "");
    EXPECT_EQ(backup_problem({}, daily, midnight + 2 * hour_s, midnight).text, "no backup has been completed yet");
    History history = with_backup();
    EXPECT_EQ(backup_problem(history.runs, daily, midnight + 35 * hour_s, 0).text, "");
    EXPECT_EQ(backup_problem(history.runs, daily, midnight + 37 * hour_s, 0).text, "the last backup is 37 h old");
    EXPECT_EQ(backup_problem(history.runs, with_window("1:00-4:00", hour_s), midnight + day_s, 0).text, "");
    history.add(Kind::diff, Outcome::failed, midnight + 100);
    EXPECT_EQ(backup_problem(history.runs, daily, midnight + 200, 0).text, "the diff backup on db1 failed");
    history.add(Kind::diff, Outcome::ok, midnight + 200);
    EXPECT_EQ(backup_problem(history.runs, daily, midnight + 300, 0).text, "");
}

TEST(BackupProblems, a_long_backup_that_began_in_time_is_not_overdue) {
    Policy policy = daily;
    policy.stall_timeout = hour_s;
    const Runs runs = with_backup().runs;
    const double now = midnight + 54 * hour_s;
    EXPECT_EQ(backup_problem({}, policy, now, midnight, 54 * hour_s).text, "");
    EXPECT_EQ(backup_problem(runs, policy, now, 0, 30 * hour_s).text, "");
    EXPECT_NE(backup_problem(runs, policy, now, 0).text, "");
    EXPECT_NE(backup_problem(runs, policy, now, 0, hour_s).text, "") << "it has begun too late";
    EXPECT_NE(backup_problem(runs, daily, now, 0, 30 * hour_s).text, "") << "it may hang forever";
}

TEST(BackupProblems, a_missing_an_old_and_a_failed_restore_test_are_reported) {
    History history = with_backup();
    EXPECT_EQ(test_problem(history.runs, daily, midnight + day_s, 0).text, "");
    EXPECT_EQ(test_problem(history.runs, daily, midnight + 2 * day_s, 0).text,
              "no restore test has been completed yet");
    history.add(Kind::verify, Outcome::ok, midnight);
    EXPECT_EQ(test_problem(history.runs, daily, midnight + 10 * day_s, 0).text, "");
    EXPECT_NE(test_problem(history.runs, daily, midnight + 11 * day_s, 0).text, "");
    history.add(Kind::verify, Outcome::failed, midnight, "db2").add(Kind::verify, Outcome::running, midnight, "db3");
    EXPECT_EQ(test_problem(history.runs, daily, midnight + 100, 0).text, "the restore test on db2 failed");
}

TEST(BackupProblems, a_test_that_no_standby_can_run_is_reported_when_it_is_due) {
    History history = with_backup();
    EXPECT_EQ(test_problem(history.runs, daily, midnight + hour_s, minute_s).text, "");
    EXPECT_EQ(test_problem(history.runs, daily, midnight + hour_s, hour_s).text,
              "a restore test is due, but no standby can run it");
    history.add(Kind::verify, Outcome::ok, midnight + hour_s);
    EXPECT_EQ(test_problem(history.runs, daily, midnight + 7 * day_s, 7 * day_s).text, "");
    EXPECT_NE(test_problem(history.runs, daily, midnight + 8 * day_s, 8 * day_s).text, "");
}

TEST(BackupProblems, a_failed_check_cancels_the_earlier_runs_until_the_next_backup) {
    History history =
        with_backup().add(Kind::verify, Outcome::ok, midnight).add(Kind::check, Outcome::failed, midnight);
    EXPECT_EQ(backup_problem(valid_runs(history.runs), daily, midnight, 0).text, "the repository check on db1 failed");
    for (int i = 0; i < 300; i++)
        history.add(Kind::full, Outcome::failed, midnight);
    EXPECT_EQ(newest_success(valid_runs(history.runs), Job::test), nullptr);
    EXPECT_EQ(backup_due(valid_runs(history.runs), with_window("02:00-05:00"), midnight, 0), Kind::full);
    history.add(Kind::full, Outcome::ok, midnight);
    EXPECT_EQ(backup_problem(valid_runs(history.runs), daily, midnight + 60, 0).text, "");
}

TEST(WorkMeter, counts_the_work_of_a_grandchild_until_it_is_frozen) {
    const pid_t program = fork();
    if (program == 0) {
        setpgid(0, 0);
        execl("/bin/sh", "sh", "-c", "(timeout --foreground 60 cat /dev/zero >/dev/null; :); :", nullptr);
        _exit(1);
    }
    setpgid(program, program);
    WorkMeter meter(program, "/data");
    const auto comes_to = [&meter](bool wanted) {
        for (int polls = 0; polls < 3000; polls++, usleep(10000))
            if (meter.has_progressed() == wanted)
                return true;
        return false;
    };
    EXPECT_TRUE(comes_to(true));
    EXPECT_TRUE(comes_to(true));
    kill(-program, SIGSTOP);
    EXPECT_TRUE(comes_to(false));
    kill(-program, SIGKILL);
    waitpid(program, nullptr, 0);
}

// Otherwise a run that hangs would not be ended while another one works.
TEST(WorkMeter, counts_the_backup_of_another_program_only_on_request) {
    const std::string data = "/data/" + std::to_string(getpid());
    const std::string option = "--pg1-path=" + data;
    const pid_t backup = fork();
    if (backup == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execl("/bin/sh", "sh", "-c", "printf pgbackrest >/proc/$$/comm; kill -STOP $$; :", "backup", option.c_str(),
              nullptr);
        _exit(1);
    }
    waitpid(backup, nullptr, WUNTRACED);
    const auto sees_it = [&data](WorkMeter::Scope scope) {
        WorkMeter meter(-1, data, scope);
        meter.has_progressed();
        return meter.sees_processes();
    };
    EXPECT_TRUE(sees_it(WorkMeter::Scope::all_backups));
    EXPECT_FALSE(sees_it(WorkMeter::Scope::own_run));
    kill(backup, SIGKILL);
    waitpid(backup, nullptr, 0);
}

TEST(BackupProblems, archiving_that_is_off_fails_or_hangs_is_reported) {
    EXPECT_EQ(archive_problem({}).text, "");
    EXPECT_EQ(archive_problem({.failing_seconds = 59, .backlog_seconds = 299}).text, "");
    for (const Archiving &bad : {Archiving{.is_off = true}, {.failing_seconds = 60}, {.backlog_seconds = 300}})
        EXPECT_NE(archive_problem(bad).text, "");
}

TEST(SecondRepository, its_failures_push_out_no_run_that_the_first_counts_from) {
    const std::string first = "main-1700000000-" + std::string(24, 'a');
    const std::string second = "main-1700000000-2_" + std::string(22, 'a');
    const Runs runs = {{.number = 1, .kind = Kind::diff, .repository = first},
                       {.number = 2, .kind = Kind::full, .repository = first},
                       {.number = 3, .kind = Kind::verify, .repository = first},
                       {.number = 4, .kind = Kind::full, .repository = second},
                       {.number = 5, .kind = Kind::verify, .repository = second}};
    for (const std::string &failing : {first, second})
        EXPECT_EQ(obsolete_runs(runs, {.number = 1000, .outcome = Outcome::failed, .repository = failing}),
                  std::vector<std::int64_t>{1});
}

TEST(SecondRepository, a_failing_or_slow_copy_is_a_problem) {
    EXPECT_EQ(problem_of(Which::second, copy_problem(2, 299)).text, "");
    EXPECT_EQ(copy_problem(NAN, NAN).text, "");
    for (const Problem &found : {copy_problem(3, NAN), copy_problem(NAN, 300)}) {
        const Problem problem = problem_of(Which::second, found);
        EXPECT_TRUE(problem.text.starts_with("second repository: ")) << problem.text;
        EXPECT_NE(problem.hint.find("backup check --second"), std::string::npos) << problem.hint;
    }
}

TEST(ArchiveClock, reports_when_the_archived_wal_was_written) {
    ArchiveClock clock;
    clock.observe(10, 150, 100, 100);
    EXPECT_TRUE(std::isnan(clock.archived_until()));
    EXPECT_TRUE(std::isnan(clock.backlog_since()));
    clock.observe(20, 250, 100, 100);
    clock.observe(30, 350, 100, 100);
    EXPECT_EQ(clock.backlog_since(), 10);
    clock.observe(900, 360, 200, 100); // the archiver is far behind
    EXPECT_EQ(clock.archived_until(), 10);
    clock.observe(910, 400, 400, 100); // a switch, and nothing written since
    EXPECT_EQ(clock.archived_until(), 910);
}

TEST(ArchiveClock, forgets_wal_that_a_failover_has_lost) {
    ArchiveClock clock;
    clock.observe(10, 350, 100, 100);
    clock.observe(20, 150, 100, 100);
    clock.observe(30, 450, 400, 100);
    EXPECT_EQ(clock.archived_until(), 20);
}

} // namespace
} // namespace pg_ha::backup
