// SPDX-License-Identifier: PostgreSQL
//
// Who runs restore_command on a member.  See restore_command.cpp.
#pragma once

#include <sys/types.h>

namespace pg_ha {

void restore_command_install();   // from _PG_init
void restore_command_of_member(); // postmaster, before recovery: from here on by the rules of a member

// What the configuration says; null or empty: there is no archive to ask.
const char *restore_command_configured();
bool has_restore_command();

// Starts restore_command in the background, as run_shell() does. Returns its process ID, or 0 if it could not be started.
pid_t start_restore_command(const char *file, const char *target);

} // namespace pg_ha
