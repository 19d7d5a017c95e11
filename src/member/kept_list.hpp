// SPDX-License-Identifier: PostgreSQL
//
// Finds the directories of docs/reference/files.md that hold a server's old data or a copy. It changes nothing.
#pragma once

#include <map>
#include <string>

namespace pg_ha {
inline namespace member_files {

// Maps each path to a phrase that says what it holds. Includes those at the tablespaces and the WAL directory, but not
// a scratch server that --directory has put elsewhere. The data directory may be missing. Throws std::system_error.
std::map<std::string, std::string> list_kept_directories(const std::string &data);

} // namespace member_files
} // namespace pg_ha
