// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.replication_conninfo as create and join write it. Whatever the site has asked for in it is kept.
#pragma once

#include "client/conninfo.hpp"
#include "driver/members_role.hpp"

#include <string>

namespace pg_ha::cli {

bool demands_tls(const Conninfo &login);
bool has_client_certificate(const Conninfo &login);

// The login may use clear text or an unknown server, and the user has not chosen that.
// A service file is not examined.
bool is_unprotected(const Conninfo &login);

// The login has TLS, but pg_hactl could not make it authenticate the server, and the user has not accepted that.
bool admits_impostor(const Conninfo &login);
inline constexpr const char *impostor_hint =
    "Store the password of the members' role for SCRAM (psql's \\password), admit it with scram-sha-256 or md5, and "
    "run \"pg_hactl rotate --tls\". Or put sslmode=verify-full into pg_ha.replication_conninfo.";

// Keeps a stricter mode, also that of PGSSLMODE.
void raise_sslmode(Conninfo &login, const std::string &mode);

// libpq gives up TLS if it cannot look into ~/.postgresql, or if a root.crt there rejects a self-signed certificate.
void ignore_home_directory(Conninfo &login, bool needs_certificate = false);

// Requires TLS, and SCRAM with channel binding, which only a server that knows the password can complete.
void bind_channel(Conninfo &login, bool needs_certificate = false);

// If `other` demands TLS, so does `login` afterwards, with the same checks of the server.
void demand_tls_as(Conninfo &login, const Conninfo &other);

// For the first member. If `wanted` names no login of the site's own, the result has members_role and `password_file`.
Conninfo login_of_first_member(const std::string &wanted, const std::string &password_file);

// For a server that joins. Its `own` options come before the `cluster`'s, but the stricter sslmode holds.
// The password is in `password_file`, unless `own` has one for `role`.
Conninfo login_of_new_member(const std::string &own, const std::string &cluster, const std::string &role,
                             const std::string &password_file);

} // namespace pg_ha::cli
