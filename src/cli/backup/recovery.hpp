// SPDX-License-Identifier: PostgreSQL
//
// Restores a backup into a directory and replays the archive to the target. The server that does so is a
// PrivateServer, and gets each WAL file from this process. It never writes to the repository.
#pragma once

#include "replay.hpp"
#include "restore_summary.hpp"

namespace pg_ha::cli {

struct Recovered {
    Backup backup; // the plan's, or one of its fallbacks
    RestoreSummary summary;
    double restore_seconds = 0;
    double replay_seconds = 0;
    std::uint64_t wal_bytes = 0;
    bool reached_end_of_archive = false; // it has no commit after the target time

    [[nodiscard]] double seconds() const { return restore_seconds + replay_seconds; }
};

// The server's data directory must be empty or missing. On return, the server has been promoted to a timeline that the
// archive does not have, and is shut down cleanly. Progress goes to standard error. Throws Failure.
Recovered recover(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                  const RecoveryOptions &options);

} // namespace pg_ha::cli
