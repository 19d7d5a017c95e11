// SPDX-License-Identifier: PostgreSQL
//
// Whether a connection string leads to a server on this host, and whose server that is.
#pragma once

#include "conninfo.hpp"

#include <optional>
#include <string>
#include <sys/types.h>

namespace pg_ha {
inline namespace client {

bool is_socket(const std::string &host); // libpq takes this value of "host" for a Unix socket

// The user that runs the server, if libpq would connect to a Unix socket and a server listens there. Does not log in.
std::optional<uid_t> socket_owner(const Conninfo &conninfo);

} // namespace client
} // namespace pg_ha
