// SPDX-License-Identifier: PostgreSQL
//
// Replays the archive on a restored backup. Lost or damaged WAL must never pass for the end of the archive.
#pragma once

#include "recovery.hpp"

namespace pg_ha::cli {

// Another backup may not have this failure.
class BackupFailure : public Failure {
public:
    BackupFailure(const std::string &text, const std::string &hint, std::optional<std::uint64_t> segment = {})
        : Failure(text, hint), segment_(segment) {}

    // Where the replay has stopped, if it has begun.
    [[nodiscard]] std::optional<std::uint64_t> segment() const { return segment_; }

private:
    std::optional<std::uint64_t> segment_;
};

struct Replayed {
    RestorePlan plan; // as RecoveryOptions::extend has left it
    TargetSearch search;
    std::uint64_t wal_bytes = 0;
    bool reached_end_of_archive = false;
};

// Both leave the server promoted and stopped, or throw Failure. The second stops before `lsn`.
Replayed replay_to_target(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                          const RecoveryOptions &options);
void replay_until(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                  const RecoveryOptions &options, std::uint64_t lsn);

} // namespace pg_ha::cli
