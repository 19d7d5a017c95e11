// SPDX-License-Identifier: PostgreSQL
//
// Whether other members will find this server at the address that it advertises.
// With pg_ha.address_probes = off the address is taken on trust, as for a host that cannot reach its own NAT address.
#pragma once

#include "cli/host/member_settings.hpp"

namespace pg_ha::cli {

// True if the name resolves to an address of one of this host's interfaces.
bool is_this_host(const std::string &host);

// Warns of what check_own_address() would refuse in the listen addresses. For a server that is not started now.
void warn_of_own_address(const ReadSetting &planned);

// Before any change: the address leads to this host, the server will listen there, and its ports are free, except
// for those that `server` itself holds. Throws Failure with the name of the setting to change.
void check_own_address(const ReadSetting &planned, const LocalServer &server);

// After the start: connects to both ports. Throws Failure.
void connect_to_own_address(const LocalServer &server);

// The login of pg_ha.replication_conninfo to this server. Removes PGPASSWORD, which would overrule its passfile.
Conninfo members_login_at(const LocalServer &server);

} // namespace pg_ha::cli
