// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl clone --restored: a data directory that the user restored, from pgBackRest or a plain base
// backup, becomes a member.  It must be of this cluster, on a timeline that led to the present one, and
// not have more than the cluster; nothing is copied, and no data file is touched.
#pragma once

#include "new_server.hpp"

#include <optional>

namespace pg_ha::cli {

// Where the recovery of a base backup begins, as its backup_label says.  Nothing if that is unreadable.
std::optional<Position> parse_backup_label(const std::string &text);

// That the directory is of the source's cluster, and that the cluster's WAL continues it.  While its server is `running`, only
// its last restartpoint is known.  Throws Failure.
void check_adoptable(NewServer &server, bool running);
int adopt_restored(const CloneOptions &options, int local_version); // throws Failure

} // namespace pg_ha::cli
