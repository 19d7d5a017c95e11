// SPDX-License-Identifier: PostgreSQL
//
// The server's rules and reports about a connection apply to the router's client, and not to the router's own link.
#pragma once

#include "routing/client_facts.hpp"
#include "shared/hook_arguments.hpp"
#include "shared/sessions.hpp"

namespace pg_ha {

routing::TlsRules tls_rules_of_server();

// Reads the facts of the router's Request. Ends the process if the client's TLS is older than this server allows.
void take_client_facts();

// Only for a router that has proved its key. After the login, it also updates pg_stat_activity.
void take_client_address(std::string_view address, uint16 port);

// After the login: writes the end of the cancel key to the slot, and the client's TLS to pg_stat_ssl.
void publish_client_facts(SessionSlot *slot);

// A pooled backend shows its current client in logs and views.
void change_client(const routing::PooledClient &client);

// True if this cancel request has the end of that session's key.
bool has_cancel_tail_of(const SessionSlot &slot);

// For hooks.cpp.
bool hooks_sslinfo(Oid function);
void substitute_sslinfo(FmgrInfo *function);

} // namespace pg_ha
