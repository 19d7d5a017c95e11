// SPDX-License-Identifier: PostgreSQL
//
// Decides which problems ha_health reports about backups, and words the runs for events. It uses no clock and no
// PostgreSQL.
#pragma once

#include "schedule.hpp"

namespace pg_ha::backup {

struct Problem {
    std::string text{}, hint{}; // both empty: there is none
};

// `watched_since` is when this member began to use the repository. `running_seconds` is how long the current
// scheduled backup has run, if there is one.
Problem backup_problem(const Runs &runs, const Policy &policy, double now, double watched_since,
                       double running_seconds = NAN);

// `seconds_without_tester` is how long no standby has been able to run a test.
Problem test_problem(const Runs &runs, const Policy &policy, double now, double seconds_without_tester);

// Of the primary. NAN: not known.
struct Archiving {
    bool is_off = false;
    double failing_seconds = NAN;
    double backlog_seconds = NAN;
};
Problem archive_problem(const Archiving &archiving);

// The same for the copy of WAL to the second repository. `failures` counts those in a row.
Problem copy_problem(double failures, double backlog_seconds);

// Words a problem of the functions above for that repository.
Problem problem_of(Which which, Problem problem);

const char *noun_for(Job job);

// Such as "the full backup on db1 failed: the disk is full".
std::string describe(const Run &run);

} // namespace pg_ha::backup
