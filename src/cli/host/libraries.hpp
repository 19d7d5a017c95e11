// SPDX-License-Identifier: PostgreSQL
//
// Lists of libraries, such as shared_preload_libraries. PostgreSQL accepts several spellings for one library.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::cli {

// The entries of a list of libraries or directories, without their double quotes.
std::vector<std::string> path_entries(const std::string &list);

// "x" for x, x.so, $libdir/x and /usr/lib/x.so.
std::string library_name(const std::string &entry);

bool lists_library(const std::string &list, const std::string &name);

// The entry as it is written in a list, in double quotes if it has a comma.
std::string list_entry(const std::string &entry);

// The list with `entry` at its end, unless it has that library in any spelling.
std::string with_library(const std::string &list, const std::string &entry);

// A library of that list that has logical replication of its own, or else empty.
std::string subscriber_library(const std::string &list);

} // namespace pg_ha::cli
