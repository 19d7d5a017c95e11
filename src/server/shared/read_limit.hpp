// SPDX-License-Identifier: PostgreSQL
//
// The age limit of reads on a standby. The node worker renews a deadline (core/read_age.hpp), and logins, transactions,
// health checks and routers all go by that deadline. It never applies to a delayed standby, which is old on purpose.
#pragma once

#include "shmem.hpp"

namespace pg_ha {

extern int guc_max_read_age_s;
void define_max_read_age();

// Returns true if this server is a standby that has been over the limit for longer than that.
bool is_too_old_for_reads(int64 for_us = 0);

} // namespace pg_ha
