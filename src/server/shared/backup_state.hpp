// SPDX-License-Identifier: PostgreSQL
//
// What the config worker knows about backups (src/server/backup), for SQL, HTTP and events. Like the rest of shared
// memory it is wiped at every restart.
#pragma once

#include "driver/repository_file.hpp"
#include "shmem.hpp"

namespace pg_ha {

enum BackupCheck : std::uint8_t { backup_age_check, restore_test_age_check, restorable_lag_check, backup_checks };

// Times are in seconds since 1970. NAN means that there is none.
struct BackupStatus {
    bool configured;
    uint64 taken_ns; // BOOTTIME

    double last_backup_at, last_full_backup_at, last_test_at;
    double restore_seconds;
    double restorable_from, restorable_to;
    double last_failure_at;
    double copied_segments, copy_failures; // of the second repository, on the primary
    double backup_seconds;                 // since the start of the scheduled backup that runs on this member
    char last_backup_label[ha_name_bytes];
    Text last_failure;

    // What the schedule runs on this member now: "backup", "verify", "check", or nothing.
    char running[16];

    HealthRow checks[backup_checks];
};

struct BackupState {
    // Writer: postmaster before recovery, then config worker.
    Versioned<BackupStatus> first, second;
    Versioned<BackupStatus> &status(Which which) { return which == Which::first ? first : second; }

    // One event at a time. The config worker writes it, and the manager worker stores the version that it has taken.
    Versioned<ManagerNote> note;
    pg_atomic_uint32 note_taken;
};

inline BackupState *backup_state = nullptr; // null whenever `shared` is

// A status in which nothing is known yet.
BackupStatus empty_backup_status(bool configured);

// Its checks have their values as of now. They belong to ha_health only if the status is `configured`.
BackupStatus backup_status(Which which);

// In the manager worker: passes an event on to the node worker.
void forward_backup_note();

} // namespace pg_ha
