// SPDX-License-Identifier: PostgreSQL
//
// The copy of the database that a restore of the cluster makes beside the data directory. It never archives there.
#pragma once

#include "cli/backup/restore_plan.hpp"
#include "cli/backup/restore_summary.hpp"
#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

struct RestoredCopyOptions {
    std::uint32_t newest_timeline = 0; // that the old cluster or the archive has used

    // False: no member uses the paths of the tablespaces, so they are restored there.
    bool is_beside_member = true;

    // The role with which the members log in.
    std::string role{};

    // There is a finished copy. pgBackRest then restores only the files whose checksums differ from the backup's.
    bool reuses_copy = false;
};

struct RestoredCopy {
    std::uint32_t timeline = 0;
    bool has_reached_end_of_archive = false;
    RestoreSummary summary;
};

std::string restored_copy_directory(const LocalServer &server);

// Replaces an earlier copy. The result is shut down and durable. Throws Failure, also if a copy beside a member lacks
// the extension or the role.
RestoredCopy make_restored_copy(const LocalServer &server, const Repository &repository, const RestorePlan &plan,
                                const RestoredCopyOptions &options);

// A publisher does not resend what a subscription has confirmed, and a copy would consume the original's changes.
// Returns a warning for each subscription of the finished copy. Call it only once the members have stopped: it may
// commit, and later restores take a timeline's first commit for the end of the old cluster.
// A last warning is about prepared transactions, which their transaction manager has usually ended and forgotten.
std::vector<std::string> disable_subscriptions(const LocalServer &server);

// Also ends a server that a killed command has left in it.
void remove_restored_copy(const LocalServer &server);

std::uint32_t newest_archived_timeline(const Repository &repository);

// Throws Failure unless today's settings of the member allow `copy`, which was shut down, to start.
void check_fits_settings(const std::string &copy, const LocalServer &server);

} // namespace pg_ha::cli
