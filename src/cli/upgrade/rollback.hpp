// SPDX-License-Identifier: PostgreSQL
//
// Returns all members to the old version, from any point of an upgrade and from any member's host. It needs no journal
// of its own, because each member's journal says what is left to do there.
#pragma once

#include "upgrade_steps.hpp"

namespace pg_ha::cli {

// The caller holds the command's lock. An automatic rollback prints no plan, and loses no commit. Throws Failure.
void roll_back_upgrade(const LocalServer &server, const UpgradeOptions &options, bool is_automatic);

} // namespace pg_ha::cli
