// SPDX-License-Identifier: PostgreSQL
//
// What a clone has outside of the data directory: WAL behind a symbolic link, and tablespaces.  Each keeps the place
// that the old server had for it.  Its copy grows in a directory inside that place, on the same disk, and comes up when
// the clone takes over.  The links in pg_ha.places remember where copies may lie.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

struct Tablespace {
    std::string oid, location;
    std::optional<std::uint64_t> bytes; // none: we may not know
};

using ClonePlaces = std::map<std::string, std::string>; // by the tablespace's number, or "pg_wal"

std::map<std::string, std::string> tablespaces_here(const std::string &data_directory); // the same of the old server

// The directory of a tablespace has one for each major version that was there: "PG_15_202209061".  These are of ours.
std::vector<std::string> versions_in(const std::string &place, const std::string &data);
// Another cluster of this major version may have its tablespace there, and these are its files.
bool is_occupied(const std::string &place, const std::string &data);
// Throws std::runtime_error if the primary has a tablespace for which there is no place here.
ClonePlaces find_clone_places(const std::string &data_directory, const std::vector<Tablespace> &tablespaces);
std::string copy_in(const std::string &place);
std::string changes_in(const std::string &place); // before they become the copy

void note_clone_places(const std::string &data_directory, const ClonePlaces &places);
// `old` and `copy`: where PostgreSQL's directories of the two servers are.  May be cut off anywhere and called again.
void bring_up_copies(const std::string &data_directory, const std::string &old, const std::string &copy);
void remove_copies_in_places(const std::string &data_directory);

} // namespace member_files
} // namespace pg_ha
