// SPDX-License-Identifier: PostgreSQL
//
// Replays the archive on a restored backup. Lost or damaged WAL must never pass for the end of the archive.
#pragma once

#include "cli/host/private_server.hpp"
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
    bool is_urgent = false; // it may slow down the other users of the disk

    // Called once if the archive has no commit after the target time. It may archive more WAL and return a new plan.
    std::function<std::optional<RestorePlan>()> extend{};

    const LocalServer *host = nullptr; // its preloaded libraries may be newer than the backup
};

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
