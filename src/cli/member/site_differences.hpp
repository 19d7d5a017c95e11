// SPDX-License-Identifier: PostgreSQL
//
// Warns, before create or join restarts anything, of what clients will not find on another member: what is not copied,
// and what of the host's own configuration loses its effect.
//
// Must never print a password, which a command or an option of a login rule can contain.
#pragma once

#include "cli/host/hba_rules.hpp"
#include "new_server.hpp"

namespace pg_ha::cli {

// For the first member. `shares` is true if its configuration goes into the cluster-wide one.
void warn_of_what_stays(const LocalServer &server, bool shares);

// For a server that joins. `role` is that of the members' logins.
void warn_of_differences(const LocalServer &host, NewServer &server, const std::string &role);

// Compares only the lines for TCP, once the new member has the cluster-wide ones.
void warn_of_missing_tcp_rules(const LocalServer &host, const HbaRules &theirs, const std::string &source);

} // namespace pg_ha::cli
