// SPDX-License-Identifier: PostgreSQL
//
// Why this standby receives no WAL, in the words of the primary or of the operating system.
#pragma once

#include "hook_arguments.hpp"

#include <string>

namespace pg_ha {

void watch_stream_errors();        // in a walreceiver, before it connects
void forget_stream_error();        // in a walreceiver that streams
std::string newest_stream_error(); // node worker; empty: no attempt with the present primary has failed

// For hooks.cpp.
void keep_stream_error(const ErrorData *error);

} // namespace pg_ha
