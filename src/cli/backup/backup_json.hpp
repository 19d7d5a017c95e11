// SPDX-License-Identifier: PostgreSQL
//
// A backup as pg_hactl backup now and list print it for programs.
#pragma once

#include "cli/output/json.hpp"
#include "info.hpp"

namespace pg_ha::cli {

inline Json backup_json(const Backup &backup) {
    return {{"label", backup.label},
            {"type", backup.type},
            {"prior", text_or_null(backup.prior)},
            {"start", backup.start},
            {"stop", backup.stop},
            {"timeline", backup.timeline},
            {"start_lsn", backup.start_lsn},
            {"stop_lsn", backup.stop_lsn},
            {"database_bytes", backup.database_bytes},
            {"stored_bytes", backup.stored_bytes},
            {"page_errors", backup.has_page_errors}};
}

} // namespace pg_ha::cli
