// SPDX-License-Identifier: PostgreSQL
//
// The login of a routed session. PostgreSQL authenticates it as any other, also when the session moves here.
#pragma once

#include "routing/messages.hpp"

namespace pg_ha {

void login_install();

// For each message that is sent before the first ReadyForQuery. May end the session.
void before_login_message(char type, std::string_view body);

// Pin::password if the router cannot repeat this login.
routing::Pin pin_of_login();

} // namespace pg_ha
