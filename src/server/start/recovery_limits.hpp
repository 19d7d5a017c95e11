// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL ends a server whose limits, such as max_connections, are lower than those of the primary whose WAL it begins to replay.
// A member always begins so: after ALTER SYSTEM had lowered one, no member would ever start again.
#pragma once

#include "core/recovery_parameters.hpp"

#include <optional>

namespace pg_ha {

void recovery_limits_at_start(); // from _PG_init

// The next start or crash-restart cycle takes at least these limits. Throws std::runtime_error.
void request_limits(const RecoveryParameters &limits);
// True if this postmaster has tried to take requested limits, and could not.
bool limits_restart_failed();

// What the control file has, and so the least that the next start takes.
RecoveryParameters limits_in_wal();
// The value that the postmaster's command line sets for this index of recovery_parameter_names, even if it was raised.
std::optional<std::uint32_t> limit_on_command_line(std::size_t index);

// On a primary that shuts down at once: lets it, and then its standbys, start with these limits. May raise an ERROR.
void lower_limits_in_wal(const RecoveryParameters &configured);
// True on a primary after that call.
bool is_lowering_limits();

// For hooks.cpp.
void watch_for_limits_request();

} // namespace pg_ha
