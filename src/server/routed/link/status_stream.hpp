// SPDX-License-Identifier: PostgreSQL
//
// The status connection, from which a router learns the members and their roles. It needs no login. However many
// routers there are, they must never keep a client or a standby from connecting.
#pragma once

namespace pg_ha {

// Ends the process with an error if pg_ha.max_routers routers are connected.
void admit_status_connection();

[[noreturn]] void stream_status();

} // namespace pg_ha
