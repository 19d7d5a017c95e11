// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor reports about the backup repository. Only the primary uses it, so a standby that cannot would
// otherwise go unnoticed until a failover.
#pragma once

#include "checkup.hpp"

namespace pg_ha::cli {

// Nothing unless backups are set up. `members` are the rows of ha_members.
void check_backup_repository(Session &local, const Answer &members, Report &report);

// For an archive_command of the site's own, which a standby does not run before its promotion.
void check_other_archiver(const ServerFacts &local, Report &report);

} // namespace pg_ha::cli
