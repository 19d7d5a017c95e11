// SPDX-License-Identifier: PostgreSQL
//
// Logging in to a member while the replication password is being changed (driver/password_file.hpp).
#pragma once

#include "session.hpp"

namespace pg_ha {
inline namespace client {

// If this member holds several passwords, the one that `server` accepts becomes the first, which libpq uses.
// Returns false if it accepts none of several or is unreachable. The caller's own connection reports why.
bool use_accepted_password(const std::string &state_directory, const Conninfo &server);

// If the server refuses the first line of a member's password file, this tries the others. The file keeps its order,
// because the server may be a standby that lags behind the primary. Throws Failure.
Session session_with_any_password(const Conninfo &login, Session::Kind kind = Session::Kind::sql);

} // namespace client
} // namespace pg_ha
