// SPDX-License-Identifier: PostgreSQL
#include "archiving.hpp"

#include "config/server.hpp"
#include "core/retention.hpp"
#include "repository/repository.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/health.hpp"
#include "shared/slots.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>
#include <memory>

namespace pg_ha::readiness {

namespace {

// Each test of the repository is a login there.
constexpr std::uint32_t rounds_per_repository_test = 3;

const char *why_settings_prevent_archiving() {
    const std::string library = config::running_value("archive_library");
    const std::string_view repository = guc_backup_repository;
    const std::string command = config::running_value("archive_command");
    if (!XLogArchivingActive())
        return repository.empty() ? nullptr : "backups are set up, but archive_mode is off until a restart";
    if (library.empty() && command.empty())
        return "archive_mode is on, but archive_command is empty";
    if (!repository.empty() && (!library.empty() || !command.contains(repository)))
        return "its archive_command or archive_library is not that of the backups";
    return nullptr;
}

bool archiver_keeps_failing() {
    HealthTable health = {};
    return read_health(&health) && std::ranges::any_of(health.rows, [](const HealthRow &row) {
               return std::string_view(row.name) == "archive_failure_seconds" && row.problem[0] != '\0';
           });
}

// It was cloned after that WAL was written, or the WAL exceeds its retention limit.
bool lacks_unarchived_wal() {
    return std::ranges::any_of(read_slots().rows, [](const SlotRow &row) {
        return std::string_view(row.slot_name) == archive_slot &&
               std::string_view(row.state) == to_string(Retention::dropped);
    });
}

} // namespace

void check_archiving(Round &round) {
    const bool stays_standby = RecoveryInProgress() && (!guc_voter || guc_failover_priority == 0);
    if (round.ignores(Defect::cannot_archive) || (stays_standby && !XLogArchivingAlways()))
        return;
    const char *reason = why_settings_prevent_archiving();
    const bool is_test_due =
        round.report.round % rounds_per_repository_test == 1 || round.was_suspected(Defect::cannot_archive);
    if (reason == nullptr && guc_backup_repository[0] != '\0' && is_test_due)
        reason = why_repository_is_unusable();
    if (reason == nullptr && archiver_keeps_failing())
        reason = "archive_command keeps failing, or the archiver is stuck; see ha_health and the log";
    if (reason == nullptr && RecoveryInProgress() && lacks_unarchived_wal())
        reason = "promoting it leaves a gap until the primary has archived its backlog; see ha_slots";
    if (reason != nullptr)
        round.add(Defect::cannot_archive, std::string("cannot archive WAL: ") + reason);
}

} // namespace pg_ha::readiness
