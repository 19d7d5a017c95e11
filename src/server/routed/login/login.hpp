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

// Ends the session if its line of pg_hba.conf would identify the router.
void check_login_method();

// Takes the body of BackendKeyData.
void take_session_slot(std::string_view backend_key);

// Pin::password if the router cannot repeat this login.
routing::Pin pin_of_login();

// True if PostgreSQL has compared a password with the role's stored one.
bool own_login_has_password();

// False if the role has since got another name or stored password, or has lost LOGIN or CONNECT. Needs a transaction.
bool own_credentials_are_accepted();

// False if the catalogs show that this session could not log in again, or not take its role. Needs a transaction.
bool login_is_repeatable(const SessionSlot &slot);

} // namespace pg_ha
