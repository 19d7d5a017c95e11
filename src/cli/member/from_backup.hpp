// SPDX-License-Identifier: PostgreSQL
//
// Fills the copy of a new member from the cluster's newest backup, which spares the primary. The result looks like a
// base backup of the source, with the source's present configuration files.
//
// Must never choose a backup that the cluster's WAL does not continue.
#pragma once

#include "new_server.hpp"

namespace pg_ha::cli {

// Returns false if the cluster has no backups. Throws Failure if they cannot be used, and `copy` may then hold a part
// of one. The new server must have its secret.
bool restore_backup(NewServer &server, const std::string &copy);

} // namespace pg_ha::cli
