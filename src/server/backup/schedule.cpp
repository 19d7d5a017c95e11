// SPDX-License-Identifier: PostgreSQL
#include "schedule.hpp"

#include <algorithm>
#include <tuple>

namespace pg_ha::backup {

namespace {

// Reads "5:30" or "05:30", between blanks.
std::optional<double> parse_time_of_day(std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    text = text.substr(0, text.find_last_not_of(' ') + 1);
    const std::size_t colon = text.find_first_not_of("0123456789");
    if (colon < 1 || colon > 2 || text.size() != colon + 3 || text[colon] != ':' ||
        text.find_last_not_of("0123456789") != colon)
        return std::nullopt;
    const int minutes = std::stoi(std::string(text.substr(colon + 1)));
    const double seconds = std::stoi(std::string(text.substr(0, colon))) * hour_s + minutes * minute_s;
    return minutes < 60 && seconds <= day_s ? std::optional(seconds) : std::nullopt;
}

// A time far in the future was taken from a wrong clock, and must not stop the schedule.
bool has_passed(double interval, double since, double now) { return std::fabs(now - since) >= interval; }

// Within a window, a backup is also due if it would be late at the next one. So the start does not creep to its end.
bool is_time_for_backup(const Run &last, const Policy &policy, double now, double utc_offset) {
    const bool is_old = has_passed(policy.interval, last.started(), now);
    if (policy.window.is_whole_day())
        return is_old;
    const double open_for = std::fmod(now + utc_offset - policy.window.opens, day_s);
    const double opened = now - open_for;
    const bool cannot_wait = last.started() < opened && opened + day_s - last.started() > policy.interval + hour_s;
    return open_for < policy.window.length && (is_old || cannot_wait);
}

// Selects the restore tests that have failed since the last one passed.
auto has_failed_since(const Run *passed) {
    return [passed](const Run &run) {
        return run.job() == Job::test && run.outcome == Outcome::failed && run.number > number_of(passed);
    };
}

// A differential backup would inherit the damage that a restore test has found in its full backup. Only the first
// failure of a series counts: further full backups would only fill the repository if the database is corrupt.
bool needs_full_backup(const Runs &runs, const Policy &policy, double now) {
    const Run *full = newest_full_backup(runs);
    const auto failure = std::ranges::find_if(runs, has_failed_since(newest_success(runs, Job::test)));
    if (full == nullptr || (failure != runs.end() && failure->number > full->number))
        return true;
    return std::fabs(now - full->started()) >= policy.full_interval - policy.interval / 2; // the nearest backup
}

} // namespace

std::optional<Window> parse_window(std::string_view text) {
    if (text.empty())
        return Window{};
    const std::size_t dash = text.find('-');
    if (dash == std::string_view::npos)
        return std::nullopt;
    const std::optional<double> from = parse_time_of_day(text.substr(0, dash));
    const std::optional<double> to = parse_time_of_day(text.substr(dash + 1));
    if (!from || !to || *from == *to || *from == day_s)
        return std::nullopt;
    return Window{*from, *to > *from ? *to - *from : *to + day_s - *from};
}

std::optional<Kind> backup_due(const Runs &runs, const Policy &policy, double now, double utc_offset, double skipped) {
    const Run *last = newest_success(runs, Job::backup);
    if (policy.interval == 0 || (last != nullptr && !is_time_for_backup(*last, policy, now, utc_offset) &&
                                 !is_time_for_backup(*last, policy, now, utc_offset - skipped)))
        return std::nullopt;
    return needs_full_backup(runs, policy, now) ? Kind::full : Kind::diff;
}

double check_interval(const Policy &policy) { return std::min(15 * minute_s, policy.interval / 2); }

bool is_time_for_test(const Runs &runs, const Policy &policy, double now) {
    const Run *backup = newest_success(runs, Job::backup), *passed = newest_success(runs, Job::test);
    if (backup == nullptr || policy.test_interval == 0)
        return false;
    const Run *failed = newest(runs, has_failed_since(passed));
    if (failed == nullptr)
        return passed == nullptr || has_passed(policy.test_interval, passed->started(), now);
    const auto failures = static_cast<int>(std::ranges::count_if(runs, has_failed_since(passed)));
    return backup->number > failed->number ||
           has_passed(retry_delay(Job::test, policy, failures), failed->finished, now);
}

// A standby that has failed goes to the end of the line, because the cause may be its host. Among the others, the one
// that is least likely to be promoted comes first.
std::vector<std::string> testers_in_line(const Runs &runs, const Policy &policy, double now,
                                         std::vector<Tester> testers) {
    if (!is_time_for_test(runs, policy, now))
        return {};
    const Run *last = newest(runs, [](const Run &run) { return run.job() == Job::test; });
    if (last != nullptr && last->outcome == Outcome::running &&
        std::ranges::count(testers, last->member, &Tester::name) > 0)
        return {last->member};
    const std::int64_t passed = number_of(newest_success(runs, Job::test));
    const auto failure_of = [&runs, passed](const Tester &tester) {
        return newest(runs, [&](const Run &run) {
            return run.job() == Job::test && run.has_failed() && run.member == tester.name && run.number > passed;
        });
    };
    std::erase_if(testers, [&](const Tester &tester) {
        const Run *failure = failure_of(tester);
        return failure != nullptr && failure->outcome == Outcome::no_space &&
               !has_passed(retry_delay(Job::test, policy, 1), failure->finished, now);
    });
    std::ranges::sort(testers, {}, [&failure_of](const Tester &tester) {
        return std::tuple(number_of(failure_of(tester)), tester.voter, tester.priority, tester.name);
    });
    std::vector<std::string> line(testers.size());
    std::ranges::transform(testers, line.begin(), &Tester::name);
    return line;
}

double turn_seconds(const Policy &policy) { return std::clamp(policy.test_interval / 4, 10.0, 10 * minute_s); }

double retry_delay(Job job, const Policy &policy, int failures) {
    const double doublings = std::exp2(std::min(failures, 20) - 1);
    if (job == Job::backup)
        return std::min({minute_s * doublings, hour_s, policy.interval / 4});
    return std::min({15 * minute_s * doublings, day_s, policy.test_interval / 4});
}

} // namespace pg_ha::backup
