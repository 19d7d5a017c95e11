// SPDX-License-Identifier: PostgreSQL
//
// A backend whose client is pg_ha_router. The router carries messages, and the backend reports what only it knows: the
// session's state, its commits, and why it fails. The fence applies as in any session, so safety never depends on it.
//
// No object in this folder has a destructor outside run_cpp(), so an ERROR may leave from anywhere.
#pragma once

namespace pg_ha {

void routed_install(); // from _PG_init

} // namespace pg_ha
