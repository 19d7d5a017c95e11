// SPDX-License-Identifier: PostgreSQL
//
// What somebody who is turned away is told, and how long he waits before that.  One text for
// commits, statements and new connections: the state of this node, and where the primary is.
#pragma once

#include "shmem.hpp"

namespace pg_ha {

// pg_ha.fence_wait: how long a session waits, for the lease from its end on.
int fence_wait_ms();
int fence_wait_left_ms();

// Between two looks of a session that waits: 1 to 20 ms, by how many wait.  May raise (interrupts).
void nap();

// Waits until `open` says true.  False: it still does not after `limit_ms`, or another node is known to be
// the primary, so that waiting is pointless.  `seen` is what was known last.  May raise (interrupts).
bool wait_until(bool (*open)(), int limit_ms, Snapshot *seen);

// An error of this level, unless the lease holds or comes back within pg_ha.fence_wait.  "cannot <what>: ..."
void refuse_without_lease(const char *what, int level, int code);

const char *why_fenced(const Snapshot *seen); // "the lease of this primary has ended" or the like
// For ereport().
const char *primary_address(const Snapshot *seen); // "db1:5432", in palloc'd memory
int detail_role(const Snapshot *seen);
int hint_primary(const Snapshot *seen);

} // namespace pg_ha
