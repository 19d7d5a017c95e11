// SPDX-License-Identifier: PostgreSQL
//
// What a flush of a whole server has to reach. The functions throw std::system_error.
#pragma once

#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

// The data directory, and the directories to which its pg_wal and its tablespaces lead.
std::vector<std::string> directories_of(const std::string &data);

// The value for recovery_init_sync_method: "syncfs" if that flushes all files of this server and reports each failure,
// otherwise "fsync".
const char *init_sync_method(const std::string &data);

} // namespace member_files
} // namespace pg_ha
