// SPDX-License-Identifier: PostgreSQL
//
// Exchanges the data of two major versions in one data directory, in either direction. Settings, certificates and logs
// stay. Each function can be interrupted and repeated, and throws std::system_error.
#pragma once

#include "clone_places.hpp"

namespace pg_ha {
inline namespace member_files {

// The data of one major version while it is not in the data directory.
struct KeptVersion {
    std::string place; // of PostgreSQL's directories
    unsigned major = 0;
    ClonePlaces outer; // the member's WAL directory, if it has its own, and its tablespaces

    // Where this version's part of an outer directory is kept. It must leave that directory, because pg_rewind would
    // overwrite its files, and through their hard links those of the other version.
    [[nodiscard]] std::string beside(const std::string &directory) const;

    // The present location of a path that is relative to the data directory.
    [[nodiscard]] std::string path_of(const std::string &relative) const;

    // For data that was built in `place`: moves its WAL to the disk of the member's WAL directory.
    void adopt_wal_directory() const;

    void take_out_of(const std::string &data) const;

    // The data directory must have no other version's data.
    void put_into(const std::string &data) const;

    void remove() const;

    // For what pg_upgrade has built inside the tablespaces. This must not be the version in use.
    void remove_from_tablespaces() const;
};

// The entries of a tablespace's directory that belong to a major version: "PG_15_202209061".
std::vector<std::string> directories_of_version(const std::string &tablespace, unsigned major);

} // namespace member_files
} // namespace pg_ha
