// SPDX-License-Identifier: PostgreSQL
//
// The checkpoints before a switchover. The primary's checkpoint shortens its restart as a standby. The successor then
// needs a restartpoint at that checkpoint, or it would hurry its first checkpoint while it serves the clients
// (server/manager/first_checkpoint.cpp).
//
// Neither is a condition of the switchover: not every role may request one, and a disk that hangs is a reason for it.
#pragma once

#include "cluster.hpp"

#include <string>

namespace pg_ha::cli {

// Returns the target for the switchover: `to`, or if that is empty, the standby that was prepared and can still take
// over. Throws Failure only if the primary has become unreachable.
std::string checkpoint_before_switchover(Cluster &cluster, Connection &primary, const std::string &to);

} // namespace pg_ha::cli
