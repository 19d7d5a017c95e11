// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restore --to: a scratch server with the data of an earlier time. It must never change the cluster's data.
// It makes the primary archive its current WAL file only if the archive has no commit after that time.
#pragma once

#include "cli/backup/restore_plan.hpp"

#include <string>

namespace pg_ha::cli {

struct ScratchRestoreOptions {
    TargetTime time;
    unsigned timeline = 0;
    RestoreOverrides overrides;
    std::string data_directory; // of the member on this host
    std::string parent;         // of the scratch directory
    bool json = false;
};

// Both return the exit status, or throw Failure.
int open_scratch_server(const ScratchRestoreOptions &options);
int remove_scratch_server(const ScratchRestoreOptions &options);

} // namespace pg_ha::cli
