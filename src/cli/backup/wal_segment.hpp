// SPDX-License-Identifier: PostgreSQL
//
// Reads and prepares the WAL segments of a recovery, before the server gets them.
#pragma once

#include "target_time.hpp"

#include <cstdint>
#include <map>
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

// The times in a stretch of WAL, by the clocks of the primaries that wrote it.
struct WalTimes {
    std::optional<WallTime> first_commit, last_commit;
    std::optional<WallTime> last; // of a commit, an abort or a restore point
};

// Follows the WAL from a backup's start to the record at which a recovery to `target` stops.
class TargetSearch {
public:
    TargetSearch(std::uint64_t start_lsn, WallTime target) : start_(start_lsn), target_(target) {}

    // Recovery fetches some segments early or twice, so this ignores all but the next one.
    void read(std::span<unsigned char> segment);

    [[nodiscard]] bool is_found() const { return is_found_; } // a commit or abort after the target
    [[nodiscard]] std::uint64_t last_record() const { return last_record_; }
    [[nodiscard]] const WalTimes &times() const { return times_; }
    [[nodiscard]] bool needs_library() const { return needs_library_; } // for a custom resource manager

    // The LSN of the last record that ends a transaction, or else the start. The later records change no visible row.
    [[nodiscard]] std::uint64_t last_transaction_end() const { return last_transaction_end_; }

    // DROP DATABASE and DROP TABLESPACE remove files before they commit. True if a later record does so.
    [[nodiscard]] bool has_late_removal() const { return last_removal_ > last_transaction_end_; }

    // DROP DATABASE first marks the database as invalid, by an update in place. True if a later record may do so.
    [[nodiscard]] bool has_late_mark() const { return last_mark_ > last_transaction_end_; }

    // Set if a DROP DATABASE seems to be running at the target: the time of the last commit before its mark, or 0.
    [[nodiscard]] std::optional<WallTime> time_before_open_drop() const;

private:
    void take_record();
    void note_drops();

    std::uint64_t start_;
    WallTime target_;
    std::uint64_t segments_read_ = 0;
    std::uint64_t record_ = 0;        // the LSN of the record that is being read
    std::vector<unsigned char> head_; // its first bytes
    std::uint64_t previous_ = 0;      // the record before it, even if that was not valid
    std::uint64_t last_record_ = 0;
    std::uint64_t last_transaction_end_ = start_;
    std::uint64_t last_removal_ = 0;
    std::uint64_t last_mark_ = 0;
    std::optional<WallTime> time_before_mark_;     // until the row's deletion follows
    std::map<std::uint32_t, WallTime> open_drops_; // that time, by the deleting transaction
    WalTimes times_;
    bool needs_library_ = false;
    bool is_found_ = false;
};

} // namespace pg_ha::cli
