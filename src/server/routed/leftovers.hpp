// SPDX-License-Identifier: PostgreSQL
//
// Before a pooled backend serves another client, it asks PostgreSQL what the previous client has left. The answer must
// not depend on what the hooks have noticed, or on what the router has recorded. State that only its client could
// release ends the backend, before the next client's request runs.
#pragma once

#include "routed.hpp"

namespace pg_ha {

// The session must be idle, and the portal of the Attach closed.
void exit_on_leftovers();

// After the Attach. `count` is the number of named statements that the client has.
void exit_on_leftover_statements(uint32 count);

} // namespace pg_ha
