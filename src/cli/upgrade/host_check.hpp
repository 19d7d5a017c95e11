// SPDX-License-Identifier: PostgreSQL
//
// Proves on one member, while it serves, that the new version would run there. It leaves nothing behind.
#pragma once

#include "cli/command/refusals.hpp"
#include "upgrade_host.hpp"

namespace pg_ha::cli {

// This includes a trial restore of the schema, because its objects need files of the host. The primary also runs
// "pg_upgrade --check", and compares the restored schema with the original.
UpgradeReply check_upgrade_host(const UpgradeHost &host, bool is_primary, Refusals &obstacles);

} // namespace pg_ha::cli
