// SPDX-License-Identifier: PostgreSQL
//
// Proves that a restored copy can become the primary of this host's member. Its roles, extension and prepared
// transactions are those of the restored time, but the member's settings are today's.
#pragma once

#include "cli/host/private_server.hpp"
#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// `role` is the one with which the members log in, or empty. Throws Failure.
void check_can_be_member(PrivateServer &copy, const std::string &role);

// `copy` is a data directory that was shut down. Throws Failure.
void check_fits_settings(const std::string &copy, const LocalServer &server);

} // namespace pg_ha::cli
