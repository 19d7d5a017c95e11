// SPDX-License-Identifier: PostgreSQL
//
// Proves on one member, while it serves, that the new version would run there. It leaves nothing behind.
#pragma once

#include "upgrade_host.hpp"

namespace pg_ha::cli {

// On the primary, this includes "pg_upgrade --check" and a trial restore of the schema. Throws Failure.
UpgradeReply check_upgrade_host(const UpgradeHost &host, bool is_primary);

} // namespace pg_ha::cli
