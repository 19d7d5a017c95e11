// SPDX-License-Identifier: PostgreSQL
//
// Restores a backup into a directory and replays the archive to the target. The server that does so is a
// PrivateServer, and gets each WAL file from this process. It never writes to the repository.
#pragma once

#include "private_server.hpp"
#include "restore_plan.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct RecoveryOptions {
    // True: tablespaces and linked directories are restored below the server's own directories, including the
    // tablespaces that the WAL creates. False: tablespaces go to their original paths.
    bool is_copy = true;

    ServerSettings settings{};        // they override those of the PrivateServer
    unsigned processes = 1;           // of pgBackRest, unless the repository has process-max
    std::uint32_t timeline_floor = 0; // the new timeline is above this one, too
    bool shows_progress = true;

    // Called once if the archive has no commit after the target time. It may archive more WAL and return a new plan.
    std::function<std::optional<RestorePlan>()> extend{};

    const LocalServer *host = nullptr; // its preloaded libraries may be newer than the backup
};

struct Recovered {
    Backup backup; // the plan's, or one of its fallbacks
    std::optional<WallTime> last_commit;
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
