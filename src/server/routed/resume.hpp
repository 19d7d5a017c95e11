// SPDX-License-Identifier: PostgreSQL
//
// A session moves to this backend. It must never go on without its last commit, or with privileges that its login does
// not grant. SQLSTATE 57P03 makes the router try again, and any other error ends the session.
#pragma once

namespace pg_ha {

void resume_session();

} // namespace pg_ha
