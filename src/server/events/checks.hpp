// SPDX-License-Identifier: PostgreSQL
//
// Troubles of this server that no client sees in time, measured once a second without a connection to the database.
#pragma once

namespace pg_ha {

long watch_health(); // measures if it is time; how long to wait before the next call, in ms
int client_sessions();

} // namespace pg_ha
