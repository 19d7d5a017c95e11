// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.replication_conninfo as create and join write it. Whatever the site has asked for in it is kept.
#pragma once

#include "client/conninfo.hpp"
#include "driver/members_role.hpp"

#include <string>

namespace pg_ha::cli {

bool demands_tls(const Conninfo &login);

// For the first member. If `wanted` names no login of the site's own, the result has members_role and `password_file`.
Conninfo login_of_first_member(const std::string &wanted, const std::string &password_file);

// For a server that joins. Its `own` options come before the `cluster`'s, but the stricter sslmode holds.
// The password is in `password_file`, unless `own` has one for `role`.
Conninfo login_of_new_member(const std::string &own, const std::string &cluster, const std::string &role,
                             const std::string &password_file);

} // namespace pg_ha::cli
