// SPDX-License-Identifier: PostgreSQL
//
// The login of a routed session. PostgreSQL authenticates it as any other, also when the session moves here.
#pragma once

#include "routing/messages.hpp"
#include "shared/hook_arguments.hpp"

namespace pg_ha {

struct SessionSlot;

// For hooks.cpp.
void after_routed_authentication(Port *port, int status);

// For each message that is sent before the first ReadyForQuery. May end the session.
void before_login_message(char type, std::string_view body);

// Pin::password if the router cannot repeat this login.
routing::Pin pin_of_login();

// True if PostgreSQL has compared a password with the role's stored one.
bool own_login_has_password();

// False if the role has since got another name or stored password, or has lost LOGIN or CONNECT. Needs a transaction.
bool own_credentials_are_accepted();

// False if the catalogs show that this session could not log in again, or not take its role. Needs a transaction.
bool login_is_repeatable(const SessionSlot &slot);

} // namespace pg_ha
