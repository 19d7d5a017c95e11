// SPDX-License-Identifier: PostgreSQL
//
// The tables and indexes whose files two major versions share after "pg_upgrade --link". From version 15 on, such a
// file keeps its name, and only a tablespace's version directory differs. Nothing here flushes a file.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

// The relations of one database in one tablespace. Both directories are relative to a data directory.
struct SharedDirectory {
    std::string old_directory;
    std::set<std::string> relations; // their file numbers

    // True for each fork and segment of these relations, except an init fork, which each version has made for itself.
    [[nodiscard]] bool has(const std::string &file) const;
};

// By the new version's directory.
using SharedRelations = std::map<std::string, SharedDirectory>;

// Returns the files, relative to `data`, that a standby cannot take from its own old data, and each directory before
// its entries. It leaves out WAL and replication slots. Throws std::runtime_error for a link that it cannot explain.
std::vector<std::string> find_shared_relations(const std::string &data, const std::string &old_data,
                                               SharedRelations &shared);

std::string text_of(const SharedRelations &shared);
SharedRelations parse_shared_relations(const std::string &text);

enum class Transfer : bool { link, copy };

// Makes the relations in `target` those of `source`, with the forks and segments that `source` has. On a standby, these
// may differ from the primary's. Throws std::runtime_error if `source` lacks a relation.
void transfer_relations(const SharedDirectory &shared, const std::string &source, const std::string &target,
                        Transfer transfer);

} // namespace member_files
} // namespace pg_ha
