// SPDX-License-Identifier: PostgreSQL
//
// The steps of "pg_hactl upgrade", which the primary's host coordinates.
//
// It must never admit a client before all members run the new version, and a standby confirms commits as before.
#pragma once

#include "upgrade_steps.hpp"

namespace pg_ha::cli {

// The caller holds the command's lock. Throws Failure.
void upgrade_cluster(const LocalServer &server, const UpgradeOptions &options);

} // namespace pg_ha::cli
