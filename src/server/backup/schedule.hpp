// SPDX-License-Identifier: PostgreSQL
//
// Decides when a backup or a restore test is due, and which standby runs the test. All members decide from the same
// recorded runs, so a new primary continues where its predecessor has stopped. It uses no clock and no PostgreSQL.
#pragma once

#include "runs.hpp"

namespace pg_ha::backup {

inline constexpr double minute_s = 60, hour_s = 3600, day_s = 86400;

// The hours of each day in which a backup may start. They may span midnight.
struct Window {
    double opens = 0; // seconds after midnight
    double length = day_s;

    bool is_whole_day() const { return length >= day_s; }
};

// Reads "22:00-05:00". An empty text is the whole day.
std::optional<Window> parse_window(std::string_view text);

// The settings pg_ha.backup_*, in seconds.
struct Policy {
    double interval = 0;      // 0: no scheduled backups
    double full_interval = 0; // 0: every backup is a full one
    double test_interval = 0; // 0: no scheduled restore tests
    double stall_timeout = 0; // 0: a run may hang forever
    Window window{};
};

// The kind of the backup that is due, if any. `utc_offset` is that of the window's time zone. `skipped` is how
// far its clocks have just been put forward: the window may lie in that time.
std::optional<Kind> backup_due(const Runs &runs, const Policy &policy, double now, double utc_offset,
                               double skipped = 0);

// The time between two checks of the repository, which the primary runs if backups are scheduled.
double check_interval(const Policy &policy);

bool is_time_for_test(const Runs &runs, const Policy &policy, double now);

// A standby that is able to run a restore test.
struct Tester {
    std::string name;
    bool voter = true;
    int priority = 0;
};

// The standbys that may start a restore test now, in the order of their turns. Empty if none is due.
std::vector<std::string> testers_in_line(const Runs &runs, const Policy &policy, double now,
                                         std::vector<Tester> testers);

// How long a standby waits for each one before it in the line, whose pg_hactl may be unable to record anything.
double turn_seconds(const Policy &policy);

// The pause after a number of attempts in a row at a backup or a test that have not succeeded.
double retry_delay(Job job, const Policy &policy, int failures);

} // namespace pg_ha::backup
