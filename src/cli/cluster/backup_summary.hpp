// SPDX-License-Identifier: PostgreSQL
//
// The lines of "pg_hactl status" about backups. They never change the exit status, which is about availability.
#pragma once

#include "client/session.hpp"

#include <string>

namespace pg_ha::cli {

struct BackupSummary {
    Answer row{{}, {}}; // of ha_backups, with times in seconds; no row: not known
    std::string json;   // empty: not known
};

// `view` is ha_backups or ha_second_backups, with its schema. The summary is empty if the role may not read it.
BackupSummary read_backup_summary(Session &session, const std::string &view);

// Empty unless backups are set up.
std::string format_backup_summary(const BackupSummary &summary, const std::string &indent = "  ");

} // namespace pg_ha::cli
