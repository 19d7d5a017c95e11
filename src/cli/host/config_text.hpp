// SPDX-License-Identifier: PostgreSQL
//
// Collects the text that PostgreSQL reads as a configuration, to find out whether that has changed. Only PostgreSQL
// may interpret the text.
#pragma once

#include <optional>
#include <string>

namespace pg_ha::cli {

// The names and lines of this file, of the files that it includes, and of postgresql.auto.conf, without comment lines.
// Returns nothing if a file is unreadable, or if it is uncertain which file a line names.
std::optional<std::string> configuration_text(const std::string &config_file);

// False only if no line of that text can set this parameter.
bool may_set(const std::string &text, const std::string &name);

} // namespace pg_ha::cli
