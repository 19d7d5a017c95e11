// SPDX-License-Identifier: PostgreSQL
#include "backup_state.hpp"

#include <chrono>
#include <cmath>

namespace pg_ha {

BackupStatus empty_backup_status(bool configured) {
    BackupStatus status = {};
    status.configured = configured;
    status.taken_ns = boot_now_ns();
    for (double *value :
         {&status.last_backup_at, &status.last_full_backup_at, &status.last_test_at, &status.restore_seconds,
          &status.restorable_from, &status.restorable_to, &status.last_failure_at, &status.copied_segments,
          &status.copy_failures, &status.backup_seconds})
        *value = NAN;
    return status;
}

BackupStatus backup_status(Which which) {
    constexpr double worker_timeout_s = 60;
    BackupStatus status = {};
    if (backup_state == nullptr || backup_state->status(which).read(&status) == 0 || !status.configured)
        return empty_backup_status(false);
    const double now = std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
    const auto complete = [&status, now, which](BackupCheck check, const char *name, double time) {
        snprintf(status.checks[check].name, sizeof(status.checks[check].name), "%s%s",
                 which == Which::first ? "" : "second_", name);
        status.checks[check].value = time > now ? 0 : std::round((now - time) * 1000) / 1000;
    };
    complete(backup_age_check, "backup_age_seconds", status.last_backup_at);
    complete(restore_test_age_check, "restore_test_age_seconds", status.last_test_at);
    complete(restorable_lag_check, "restorable_lag_seconds", status.restorable_to);
    if (const double age = static_cast<double>(boot_now_ns() - status.taken_ns) / 1e9;
        age >= worker_timeout_s && which == Which::first) {
        HealthRow &row = status.checks[backup_age_check];
        snprintf(row.problem, sizeof(row.problem), "the config worker has not checked the backups for %.0f s", age);
        strlcpy(row.hint, "This member makes no backups without it. Check the log and max_worker_processes.",
                sizeof(row.hint));
    }
    return status;
}

void forward_backup_note() {
    ManagerNote note = {};
    const uint32 version = backup_state->note.read(&note);
    if (version != 0 && version != pg_atomic_read_u32(&backup_state->note_taken) &&
        post_manager_note(note.code, note.text))
        pg_atomic_write_u32(&backup_state->note_taken, version);
}

} // namespace pg_ha
