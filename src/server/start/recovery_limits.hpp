// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL ends a server whose limits, such as max_connections, are lower than those of the primary whose WAL it begins to replay.
// A member always begins so: after ALTER SYSTEM had lowered one, no member would ever start again.
#pragma once

#include "core/recovery_parameters.hpp"

namespace pg_ha {

void recovery_limits_at_start(); // from _PG_init

// The next start or crash-restart cycle takes at least these limits. Throws std::runtime_error.
void request_limits(const RecoveryParameters &limits);
// True if this postmaster has tried to take requested limits, and could not.
bool limits_restart_failed();

} // namespace pg_ha
