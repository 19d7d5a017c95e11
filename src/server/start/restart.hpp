// SPDX-License-Identifier: PostgreSQL
//
// A restart for new settings that needs no service manager: a fast shutdown, after which the postmaster executes
// itself again under its process ID. If it then fails to start, it starts once more with the previous settings.
#pragma once

#include "shared/hook_arguments.hpp"

#include <string>

namespace pg_ha {

void restart_install(); // from _PG_init, before anything that can fail

// Stores the configuration lines that the server falls back to. Throws std::system_error.
void prepare_restart(const std::string &previous_settings);

// Makes the postmaster shut down, which also ends the calling session.
void begin_restart();

// Why this postmaster runs with the previous settings, or null if it does not.
const char *restart_failure();

// For hooks.cpp.
void keep_first_error(const ErrorData *error);
void clean_up_after_restart();

} // namespace pg_ha
