// SPDX-License-Identifier: PostgreSQL
//
// A process that a worker forks for what may fail.  PostgreSQL restarts all sessions when a worker crashes; nobody minds when
// a worker's child does.
#pragma once

#include <sys/types.h>

namespace pg_ha {

// In the child, first of all.  It ends with its parent, has none of its handlers, and SIGTERM is blocked.
void forget_parent(pid_t parent);

// Whatever happens to this process from here on, the database's memory stays as it is. Throws std::system_error.
void make_shared_memory_read_only();

} // namespace pg_ha
