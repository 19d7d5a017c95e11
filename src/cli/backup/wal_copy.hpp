// SPDX-License-Identifier: PostgreSQL
//
// Copies archived WAL from the first repository to the second. The first repository is the queue, so an outage of the
// second one keeps no WAL on the primary, and a new primary finds by itself what is left to copy.
//
// pgBackRest's own repo2 cannot do that: archive-push fails if either repository does, and archive-push-queue-max
// drops WAL for both.
#pragma once

#include "wal_archive.hpp"

#include <functional>

namespace pg_ha::cli {

// What the primary knew before the repositories were read.
struct WalCopyTask {
    Repository first, second;
    std::string cluster; // its ID
    std::string data_directory;
    Lineage lineage;
    std::uint64_t segment_bytes = 0;
    std::uint64_t first_unarchived = 0;

    // True: it also looks for files since the second repository's oldest backup that were lost, or archived late.
    bool is_thorough = false;

    // True: the segments before first_unarchived may be in pg_wal alone, and the first repository may be unreadable.
    bool reads_pg_wal = false;

    // Called before each write. It throws unless this server is still the primary.
    std::function<void()> require_primary{};

    // Called if the second repository's backups no longer lead to the present. It must store that, or throw.
    std::function<void(const std::string &reason)> report_gap{};
};

// Only one copy may run at a time. It also makes the second stanza follow the first one to a restored cluster and to
// another major version. Throws Failure.
void copy_wal(const WalCopyTask &task);

// The name of the segment before which this host has found nothing left to copy. Empty if it has not copied yet
// for this cluster and major version.
std::string first_uncopied_segment(const Repository &second, const std::string &cluster);

} // namespace pg_ha::cli
