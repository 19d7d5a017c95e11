// SPDX-License-Identifier: PostgreSQL
//
// The archive of one database system in a repository. Unlike a Catalog, it lists only the directories that are asked
// for, because a copy runs after each segment.
#pragma once

#include "client/failure.hpp"
#include "wal_archive.hpp"

#include <span>

namespace pg_ha::cli {

// All methods throw Failure.
class StoredWal {
public:
    // Without a stanza in `info`, it is empty, and never reads the repository.
    StoredWal(const Repository &repository, RepositoryInfo info);

    [[nodiscard]] const RepositoryInfo &info() const { return info_; }
    [[nodiscard]] const std::vector<std::string> &names() const { return names_; }
    [[nodiscard]] bool has(const std::string &name) const;
    [[nodiscard]] std::string text_of(const std::string &name) const; // empty if it is missing

    // The paths of the segments by their names: from that name on, or of that timeline.
    std::map<std::string, std::string> segments_from(const std::string &name);
    std::map<std::string, std::string> segments_on(std::uint32_t timeline);

    std::string path_of(const std::string &segment); // empty if it is missing

private:
    const std::map<std::string, std::string> &segments_in(const std::string &directory);

    const Repository &repository_;
    RepositoryInfo info_;
    std::string path_;
    std::vector<std::string> names_;
    std::map<std::string, std::map<std::string, std::string>> directories_;
};

// Whether both paths are those of segments with the same name and checksum, however they are compressed.
bool is_same_segment(const std::string &path, const std::string &other);

// The refusal for a stanza in which another copy of the cluster has archived a file of that name.
Failure other_history(const Repository &repository, const std::string &file);

// Throws that refusal if the stanza has WAL of a timeline that only shares its number with one of `lineage`.
void require_same_history(const Repository &repository, const RepositoryInfo &info, const Lineage &lineage);

// Reads a WAL segment from the repository without a data directory, which "pgbackrest archive-get" needs.

// pgBackRest puts the SHA-1 of a segment into the name of its file, but does not compare it when it reads the file.
bool has_checksum_of(const std::string &path, std::span<const unsigned char> segment);

// Returns no bytes if the file is missing or damaged. Throws PgBackRestError if the repository cannot be read.
std::vector<unsigned char> read_stored_segment(const Repository &repository, const std::string &path,
                                               std::uint64_t segment_bytes);

} // namespace pg_ha::cli
