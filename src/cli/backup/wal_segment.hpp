// SPDX-License-Identifier: PostgreSQL
//
// Reads and prepares the WAL segments of a recovery, before the server gets them.
#pragma once

#include "target_time.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace pg_ha::cli {

// Turns each record of CREATE TABLESPACE into a no-op. A record whose checksum was wrong still has a wrong one.
//
// That record has an absolute path, and PostgreSQL has no setting that maps it. A copy that replayed it would share
// that directory with the member, and overwrite the member's files. Without the record, recovery creates the
// tablespace's directories inside pg_tblspc when it first needs them.
void disable_tablespace_records(std::span<unsigned char> segment);

// The LSN of the last record that begins and ends in the segment, or 0.
std::uint64_t last_record_in(std::span<unsigned char> segment);

// Follows the WAL from a backup's start to the record at which a recovery to `target` stops.
class TargetSearch {
public:
    TargetSearch(std::uint64_t start_lsn, WallTime target) : start_(start_lsn), target_(target) {}

    // Recovery fetches some segments early or twice, so this ignores all but the next one.
    void read(std::span<unsigned char> segment);

    [[nodiscard]] bool is_found() const { return is_found_; } // a commit or abort after the target
    [[nodiscard]] std::uint64_t last_record() const { return last_record_; }

    // DROP DATABASE removes the files before it commits, so a recovery that stops at that commit has lost them.
    // In that case, this is the LSN of the last earlier record that ends a transaction, or else the start.
    [[nodiscard]] std::optional<std::uint64_t> end_before_dropped_database() const;

private:
    void take_record();

    std::uint64_t start_;
    WallTime target_;
    std::uint64_t segments_read_ = 0;
    std::uint64_t record_ = 0;        // the LSN of the record that is being read
    std::vector<unsigned char> head_; // its first bytes
    std::uint64_t previous_ = 0;      // the record before it, even if that was not valid
    std::uint64_t last_record_ = 0;
    std::uint64_t last_transaction_end_ = start_;
    bool has_open_drop_ = false;
    bool is_found_ = false;
};

} // namespace pg_ha::cli
