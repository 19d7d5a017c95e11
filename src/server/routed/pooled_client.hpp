// SPDX-License-Identifier: PostgreSQL
//
// A pooled backend serves one client after another. It shows the current one in logs and views, and a signal that is
// meant for one client never reaches the next.
#pragma once

#include "shared/sessions.hpp"

namespace pg_ha {

void change_client(const routing::PooledClient &client);

// Returns false if the backend no longer serves the client with that cancel key. Otherwise it serves no other client
// before end_signal_to_client(). A sender that exits in between costs the pool that backend.
bool begin_signal_to_client(SessionSlot *slot, uint64 cancel_key);
void end_signal_to_client(SessionSlot *slot);

} // namespace pg_ha
