// SPDX-License-Identifier: PostgreSQL
//
// Replaces the data of a stopped server, with its tablespaces and a separate pg_wal. Each stays on its own disk.
//
// Each function can be interrupted and repeated, and throws std::system_error. Of an outer directory, only the
// server's own entries move: a disk's lost+found and other users' files stay.
#pragma once

#include "base_backup.hpp"

#include <cstdint>
#include <optional>

namespace pg_ha {
inline namespace member_files {

// A server's directories outside its data directory, by tablespace OID or "pg_wal".
using OuterDirectories = std::map<std::string, std::string>;

// Both also find those of data that a rejoin has hidden.
OuterDirectories tablespaces_here(const std::string &data);
OuterDirectories outer_directories(const std::string &data);

// 0 if PG_VERSION cannot be read.
unsigned major_version_of(const std::string &data);

// The entries of a tablespace's directory that belong to a major version: "PG_15_202209061".
std::vector<std::string> directories_of_version(const std::string &tablespace, unsigned major);
void remove_directories_of_version(const std::string &tablespace, unsigned major);

// A tablespace of the server that is copied.
struct Tablespace {
    std::string oid, location;
    std::optional<std::uint64_t> bytes{}; // none if the role may not see it
};

// A server's data while it is not in the data directory: old data, or a copy that is to replace it. PostgreSQL's
// directories are in `place`. For each outer directory, the data can have a part, whose name ends with `suffix`.
struct ServerData {
    std::string place;
    std::string suffix{}; // empty if the data has no parts
    unsigned major = 0;
    OuterDirectories outer{};

    // The links of a copy lead to wherever its source has put the files, and its parts are inside the outer
    // directories. Other parts are kept directories, because pg_rewind overwrites what is inside.
    bool is_copy = false;

    [[nodiscard]] std::string part_of(const std::string &directory) const;

    // The present location of a path that is relative to the data directory.
    [[nodiscard]] std::string path_of(const std::string &relative) const;

    // Removes an earlier copy, and directs the backup to the place and the parts. `outer` must have each tablespace.
    void stage(BaseBackup &backup, const std::vector<Tablespace> &tablespaces) const;

    // Takes the data out of a data directory. Settings, certificates and logs stay.
    void set_aside(const std::string &data) const;

    // Afterwards, a server can start in `place` without touching the outer directories.
    void link_to_parts() const;

    // The data directory and the outer directories must have no other data.
    void install(const std::string &data) const;

    // The first half of install(). Afterwards, the links in `place` lead to the outer directories.
    void fill_outer_directories() const;

    // Empties the data directory and each outer directory, including the settings. Until that is complete, the data is
    // in PLACE.partial. After an interruption, call install_all() first.
    void set_all_aside(const std::string &data) const;

    // The reverse, from PLACE or PLACE.partial, with its mode. Does nothing if neither exists. Throws
    // std::runtime_error if a directory has other contents.
    void install_all(const std::string &data) const;

    void remove() const;
};

} // namespace member_files
} // namespace pg_ha
