// SPDX-License-Identifier: PostgreSQL
//
// Keeps the postmaster probe out of the server log, where log_connections would record each of its connections.
#pragma once

#include "sockets.hpp"
#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
bool is_message_of_probe(const ErrorData *message);

// Publishes the source address of the probe's connection. It only writes to shared memory, so a thread may call it.
void announce_probe_source(const SocketAddress &source);

} // namespace pg_ha
