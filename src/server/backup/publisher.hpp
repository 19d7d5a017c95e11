// SPDX-License-Identifier: PostgreSQL
//
// Writes the state of one repository's backups to shared memory, and its changes to the events.
#pragma once

#include "archive_clock.hpp"
#include "problems.hpp"
#include "shared/backup_state.hpp"

#include <array>
#include <deque>

namespace pg_ha::backup {

// What only this member knows.
struct OwnState {
    std::string running;     // as in BackupStatus
    std::string fetch_error; // why it lacks the repository's configuration file; empty: it has it
    double seconds_without_tester = 0;
    double copied_segments = NAN, copy_failures = NAN, backup_seconds = NAN; // as in BackupStatus
};

class Publisher {
public:
    Publisher(Which which, double now) : which_(which), watched_since_(now) {}

    // Adds an event for each run that was stored since the last call. The first call adds none.
    void note_new_runs(const Runs &stored);

    void publish(const Runs &runs, const Policy &policy, const pg_ha::Snapshot &cluster, const OwnState &own,
                 double now);

    // Passes on one event, once the manager worker has taken the previous one.
    void send_event();

private:
    Problem observe_primary(const pg_ha::Snapshot &cluster, double now);
    void add_event(const char *code, const std::string &text);
    void note_problems();

    Which which_;
    double watched_since_;
    ArchiveClock archive_;
    std::optional<std::int64_t> noted_number_;
    std::array<bool, backup_checks> noted_problems_{};
    std::deque<ManagerNote> events_;
};

} // namespace pg_ha::backup
