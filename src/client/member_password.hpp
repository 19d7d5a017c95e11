// SPDX-License-Identifier: PostgreSQL
//
// Logging in to the primary while the replication password is being changed (driver/password_file.hpp).
#pragma once

#include "conninfo.hpp"

namespace pg_ha {
inline namespace client {

// If this member holds several passwords, the one that `server` accepts becomes the first, which libpq uses.
// Returns false if it accepts none of several or is unreachable. The caller's own connection reports why.
bool use_accepted_password(const std::string &state_directory, const Conninfo &server);

} // namespace client
} // namespace pg_ha
