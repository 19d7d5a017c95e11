// SPDX-License-Identifier: PostgreSQL
//
// How this server connects to PostgreSQL on another member. The name service may fail together with the primary, so a
// connection must not depend on it while the member answers on pg_ha.port.
#pragma once

#include <string>

namespace pg_ha {

// Of the sessions in which members call ha_config_peer().
inline constexpr char peer_application_name[] = "pg_ha_config";

// Returns the numeric address at which a member with this host name answers on pg_ha.port, or "".
std::string linked_address(const std::string &host);

// Returns libpq's keywords for a member's host, after a space. They try the linked address, and then the name, because
// PostgreSQL may listen on another of its addresses. The name always selects the password and checks the certificate.
std::string host_keywords(const std::string &host);

} // namespace pg_ha
