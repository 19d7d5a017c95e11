// SPDX-License-Identifier: PostgreSQL
//
// In another sort order, an index or a partitioned table gives wrong results without any error. So if the new version
// has another version of a collation, the upgrade verifies the B-trees before it admits clients, and is refused if
// anything else depends on that order. All functions throw Failure.
#pragma once

#include "cli/command/refusals.hpp"
#include "upgrade_host.hpp"

namespace pg_ha::cli {

// Compares a database of the old server with its schema on the trial server.
void check_collations(const LocalServer &server, const Conninfo &trial, const std::string &database,
                      UpgradeReply &reply, Refusals &obstacles);

// The standbys get the primary's indexes and recorded versions.
void check_same_collations(const std::map<std::string, UpgradeReply> &replies, Refusals &obstacles);

// By database, the versions of the collations in use, as a JSON object.
using CollationVersions = std::map<std::string, std::string>;
CollationVersions export_collation_versions(const LocalServer &old_server);

// Records the new versions if the indexes are valid. It changes none of the files that the old version shares.
void verify_changed_collations(const LocalServer &new_server, const CollationVersions &old_versions);

} // namespace pg_ha::cli
