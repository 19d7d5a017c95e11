// SPDX-License-Identifier: PostgreSQL
//
// Where old data and unfinished copies of a data directory are kept. They must be on its file system, so that they can
// be renamed. That is DATA.SUFFIX, or DATA/pg_ha.kept/pgsql_tmp.SUFFIX if the data directory is a mount point or its
// parent is not writable. pg_basebackup, pg_rewind and pgBackRest do not copy such a path.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

inline constexpr const char *kept_data_name = "pg_ha.kept";

// True if nothing can be renamed from this directory to a place beside it.
bool keeps_data_inside(const std::string &directory);

// The suffix begins with a dot. A directory that exists is found in either place.
std::string kept_directory(const std::string &data, const std::string &suffix);

// The suffixes of the kept directories that begin with `prefix`, in order.
std::vector<std::string> kept_suffixes(const std::string &data, const std::string &prefix);

// These also create and remove pg_ha.kept.
void make_kept_directory(const std::string &path);
void remove_kept_directory(const std::string &path);

// The size of a data directory, without kept data and without what its links lead to.
std::uint64_t bytes_in_use(const std::string &data);

} // namespace member_files
} // namespace pg_ha
