// SPDX-License-Identifier: PostgreSQL
//
// Replaces a configuration file that other programs and users also read.
#pragma once

#include <string>

namespace pg_ha {
inline namespace member_files {

// The file keeps its owner and mode, and a symbolic link stays one. A new file gets mode 0600.
// Throws std::system_error.
void write_configuration(const std::string &file, const std::string &text);

} // namespace member_files
} // namespace pg_ha
