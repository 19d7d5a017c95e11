// SPDX-License-Identifier: PostgreSQL
//
// Makes the restored copy the primary of a cluster with a new ID, on the leader's host. What the database has taken
// back in time, and the members need as it is today, is set again: the replication password and the configuration.
//
// Each function can be repeated.
#pragma once

#include "cli/backup/repository.hpp"
#include "cli/member/host_member.hpp"
#include "journal.hpp"

namespace pg_ha::cli {

// From this member's files, so the server may be down.
FormerSettings former_settings(const HostMember &member);

// The copy was promoted without an archiver. Returns its timeline.
std::uint32_t prepare_for_archiving(const std::string &copy);

// All old members must be retired.
void start_new_primary(const LocalServer &server, const Repository &repository, const FormerSettings &former);

// The settings of ha_set(), the fences and maintenance mode. They need the other members.
void apply_former_cluster_settings(const LocalServer &server, const FormerSettings &former);

} // namespace pg_ha::cli
