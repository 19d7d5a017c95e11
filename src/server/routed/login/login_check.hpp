// SPDX-License-Identifier: PostgreSQL
//
// A pool repeats a login without a new backend, but only after one of its backends has confirmed that nothing has
// changed on which PostgreSQL has based its decision. When in doubt, the login is not repeatable.
//
// PostgreSQL fixes some rules at the login: the status of superuser, the defaults of the role and the database, and the
// preloaded libraries. On any server, a backend with outdated rules serves only the sessions that have the same rules.
#pragma once

#include <cstdint>

namespace pg_ha {

// After the authentication. The router can check only SCRAM and trust itself.
void note_login(bool router_can_check);

// Before the commit of the login's transaction. Any other call has no effect.
void read_rules_of_login();

// Returns routing::Settings::login_rules of the session that the backend serves.
std::uint64_t login_rules_of_session();

// The backend takes on a session with these rules. It exits if it may have logged in under earlier ones.
void continue_login(std::uint64_t rules);

// Sends routing::Admitted. The session must be idle.
void report_admission();

} // namespace pg_ha
