// SPDX-License-Identifier: PostgreSQL
//
// What a restore needs from the running cluster: its timeline, and its newest WAL in the archive.
#pragma once

#include "restore_plan.hpp"

#include "cli/cluster/cluster.hpp"

namespace pg_ha::cli {

// The timeline on which this server writes WAL, or 0 during recovery.
std::uint32_t insertion_timeline(Session &session);

// The primary's timeline, or 0 if there is no primary.
std::uint32_t cluster_timeline(Cluster &cluster);

// Makes a restore point on the primary, and waits until it is archived. A failover meanwhile makes it start again.
// Throws Failure, with exit_no_primary or exit_unreachable if there is no primary.
RestorePoint archive_restore_point(Cluster &cluster, const Repository &repository);

// The same, but returns nothing if there is no primary.
std::optional<RestorePoint> archive_restore_point_if_possible(Cluster &cluster, const Repository &repository);

} // namespace pg_ha::cli
