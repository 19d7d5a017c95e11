// SPDX-License-Identifier: PostgreSQL
//
// What the functions for operators have in common: they ask the node worker, tell why nothing was done, and end only when
// the outcome can be seen.  All of it errors out.
#pragma once

#include "shared/shmem.hpp"

namespace pg_ha {

// Texts are palloc'ed.
struct Reply {
    Said said;
    char *detail;
    char *text;
    uint64 asked_ns; // BOOTTIME; snapshots taken later know of what was begun
};

// A session that is cancelled before the node worker has taken its request has done nothing.
Reply ask_node_worker(const Ask &command);
void pause_briefly(); // 10 ms, or until the latch; interruptible
// A copy of the snapshot, palloc'ed; not valid if there is none.
Snapshot *look_at_snapshot();
const MemberRow *member_called(const Snapshot *snapshot, const char *name); // null: nobody

const Snapshot *require_membership(); // of this server
void require_primary(const Snapshot *snapshot);
void require_member(const Snapshot *snapshot, const char *name);
void refuse_if_told(const Reply &reply, const char *what);
// Until a snapshot that is newer than the request meets the condition.
using Condition = bool (*)(const Snapshot *snapshot, const void *wanted);
const Snapshot *wait_until(const Reply &reply, const char *what, Condition condition, const void *wanted = nullptr);

} // namespace pg_ha
