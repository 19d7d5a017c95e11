// SPDX-License-Identifier: PostgreSQL
//
// A session moves to this backend. It must never go on without its last commit, or with privileges that its login does
// not grant. SQLSTATE 57P03 makes the router try again, and any other error ends the session.
#pragma once

#include <string_view>

namespace pg_ha {

// Takes the body of a routing::Resume.
void resume_session(std::string_view body);

} // namespace pg_ha
