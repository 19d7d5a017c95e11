// SPDX-License-Identifier: PostgreSQL
//
// This backend's session-level advisory locks, as a list of routing::HeldLock.
#pragma once

#include "routed.hpp"

namespace pg_ha {

// Equal locks give equal lists, unless one was released and acquired again.
void encode_advisory_locks(Buffer *list);

// Returns false if another session holds one of them. It never waits.
bool acquire_advisory_locks(std::string_view list);

} // namespace pg_ha
