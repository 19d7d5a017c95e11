// SPDX-License-Identifier: PostgreSQL
//
// Tests a repository on a member, through ha_backup_probe().
#pragma once

#include "cli/cluster/cluster.hpp"
#include "repository.hpp"

namespace pg_ha::cli {

// Each member has to find a file that this host writes, and this host a file that each member writes. It leaves no file
// in the repository or on a member. Throws Failure.
void prove_shared_repository(Cluster &cluster, const std::vector<Address> &members, const Repository &repository,
                             const std::string &data_directory);

// Writes a file from this host, and removes it again. Throws Failure.
void prove_writable(const Repository &repository, const std::string &data_directory);

// Why this member cannot archive to the repository's stanza; empty if it can. With `keep`, it stores the configuration
// file if it lacks it. Throws Failure if it cannot be queried.
std::string archiving_problem(Cluster &cluster, const Address &member, const std::string &id, bool keep);

// Prints a warning if backups are set up, and the member on this host could not archive to their repository.
// The member keeps the configuration file, which a restore needs.
void warn_of_unusable_repository(const Conninfo &local);

} // namespace pg_ha::cli
