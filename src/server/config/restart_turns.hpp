// SPDX-License-Identifier: PostgreSQL
//
// Refuses a restart that would stop writes because another voter is away. The primary decides, and counts a member as
// away from the moment it allows the restart, so that simultaneous calls see each other.
//
// It must never refuse the only restart, or one in a cluster that cannot commit anyway: that may be the repair.
#pragma once

#include <string>

namespace pg_ha::config {

// Raises an ERROR if this member may not restart now. If the primary does not answer, this member decides.
void require_restart_turn();

// The members whose absence forbids the restart of `name`. If there are none, that member has its turn.
std::string take_restart_turn(const std::string &name);

} // namespace pg_ha::config
