// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restore --cluster: all members return to a point in time, and this host's member becomes the primary.
//
// It must never stop a member before the restored copy is complete, or open that copy while an old member can start.
#pragma once

#include "cluster_options.hpp"

namespace pg_ha::cli {

int restore_cluster(ClusterRestoreOptions options); // throws Failure

} // namespace pg_ha::cli
