// SPDX-License-Identifier: PostgreSQL
//
// What a server and its data need of this host: libraries, certificates, locales and extensions.
#pragma once

#include "member_settings.hpp"

namespace pg_ha::cli {

// True also where that is not known. `library_path` is the value of dynamic_library_path.
bool is_library_installed(const std::string &entry, const std::string &library_path);

// Throws Failure if a library or a TLS file is missing, without which the server would not start or take sessions.
// `data_directory` is empty if files with relative paths will come with a copy.
void check_needed_files(const ReadSetting &planned, const std::string &data_directory);

inline constexpr const char *locale_hint = "Install it, for example with locale-gen.";
bool has_locale(const std::string &name);

// A text for each locale of the source's databases that this host lacks. Throws Failure for that of "postgres".
std::vector<std::string> missing_locales(Session &source);
void warn_of_missing_locales(Session &source);

// Warns of the locales and extensions that the source's host has and this one lacks.
// Throws Failure if the database postgres could not be opened here.
void compare_software(Session &source);

} // namespace pg_ha::cli
