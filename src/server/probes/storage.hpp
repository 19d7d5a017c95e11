// SPDX-License-Identifier: PostgreSQL
//
// Checks that the file systems of a data directory take a write and have free space. It flushes only on request, and
// leaves no file that a backup could see. Every call may hang together with a disk.
#pragma once

#include "core/fitness.hpp"

#include <functional>
#include <set>

namespace pg_ha {

inline constexpr const char *data_directory_place = "the data directory";

struct StorageLayout {
    std::string data_directory;

    // The directory of this PostgreSQL version in each tablespace.
    std::string tablespace_subdirectory;

    std::uint64_t wal_segment_bytes = 0;
};

class StorageProbe {
public:
    // Called before each access to a disk, with a phrase that names the place.
    using Entering = std::function<void(const std::string &place)>;

    explicit StorageProbe(StorageLayout layout) : layout_(std::move(layout)) {}

    // Returns the findings that this run and the one before it have in common. So a tablespace that is being dropped
    // and a file system that is full for a moment are not reported.
    std::vector<Finding> run(const Entering &entering, bool flush = false);

    // True if the last run has found that not even an existing file of the data directory can be written.
    bool data_directory_fails() const { return data_directory_fails_; }

private:
    bool data_directory_fails_ = false;
    StorageLayout layout_;
    std::vector<std::pair<std::string, Defect>> earlier_; // by directory
    std::set<std::string> existed_;
};

} // namespace pg_ha
