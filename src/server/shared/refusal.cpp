// SPDX-License-Identifier: PostgreSQL
//
// Waiting for what may come back, and the words for those for whom it did not.  The wait looks at
// shared memory every few milliseconds; nobody has to wake it, so it ends in time even when the
// node worker is dead.  It is used before anything is durable, where an ERROR is harmless.
#include "refusal.hpp"

#include "core/address_text.hpp"
#include "guc.hpp"

extern "C" {
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "utils/snapmgr.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

// A failover is over within milliseconds, so a few who wait look often.  Hundreds would take the processors from it.
constexpr uint64 ns_per_ms = 1000000;
constexpr uint64 between_looks_ns = ns_per_ms / 5; // of all sessions together
constexpr uint64 nap_ns_max = 20 * ns_per_ms;

// A lease that has run out comes back at once or is lost: the other servers elect as soon as it is over.  A switchover
// that is given up takes 3 s, and a new primary settles with a hanging standby after some more than 2 s.
constexpr int wait_lost_ms = 500;
constexpr int wait_ms = 5000;

bool other_primary_known(const Snapshot *seen) {
    return seen->valid && seen->primary_name[0] != '\0' && strcmp(seen->primary_name, seen->node_name) != 0;
}

} // namespace

int fence_wait_ms() {
    if (proc_exit_inprogress)
        return 0; // it drops its temporary tables: the server would wait for it while it stops, and nobody could interrupt that
    if (guc_fence_wait_ms >= 0)
        return guc_fence_wait_ms;
    return shared->fence.lease_ran_out() ? wait_lost_ms : wait_ms;
}

int fence_wait_left_ms() {
    return static_cast<int>(Max(fence_wait_ms() - Max(shared->fence.lease_gone_ms(), 0), 0));
}

// Each session takes the next free turn to wake up.  Two may take the same one, which does no harm.
void nap() {
    InvalidateCatalogSnapshot(); // at the door it is the only one, and the replay of a promotion would wait for it
    const uint64 now = boot_now_ns();
    const uint64 turn = std::clamp(pg_atomic_read_u64(&shared->last_look_ns) + between_looks_ns, now + ns_per_ms, now + nap_ns_max);
    pg_atomic_write_u64(&shared->last_look_ns, turn);
    sleep_on_latch(static_cast<long>((turn - now) / ns_per_ms));
}

bool wait_until(bool (*open)(), int limit_ms, Snapshot *seen) {
    uint64 end = boot_now_ns() + static_cast<uint64>(limit_ms) * ns_per_ms;
    while (!open()) {
        read_snapshot_head(seen);
        if (other_primary_known(seen) || boot_now_ns() >= end)
            return false;
        nap();
    }
    return true;
}

void refuse_without_lease(const char *what, int level, int code) {
    if (lease_holds())
        return;
    Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    if (!wait_until(lease_holds, fence_wait_left_ms(), seen)) {
        pg_atomic_fetch_add_u64(&shared->refused_commits, 1);
        ereport(level, (errcode(code), errmsg("cannot %s: %s", what, why_fenced(seen)), detail_role(seen), hint_primary(seen)));
    }
    pfree(seen);
}

const char *why_fenced(const Snapshot *seen) {
    if (!seen->valid || strcmp(seen->role, "primary") == 0)
        return "the lease of this primary has ended";
    return "this server is not the primary of its cluster";
}

int detail_role(const Snapshot *seen) {
    if (!seen->valid)
        return errdetail("The node worker has not reported yet.");
    return errdetail("Node \"%s\" has the role %s in term %u.", seen->node_name, seen->role, seen->term);
}

const char *primary_address(const Snapshot *seen) {
    return psprintf(needs_brackets(seen->primary_host) ? "[%s]:%d" : "%s:%d", seen->primary_host, seen->primary_port);
}

int hint_primary(const Snapshot *seen) {
    if (other_primary_known(seen))
        return errhint("Connect to %s at %s.", seen->primary_name, primary_address(seen));
    if (seen->valid && seen->failover_reason[0] != '\0')
        return errhint("No other primary is known: %s.", seen->failover_reason);
    return errhint("No other primary is known. Try again later; SELECT * FROM ha_cluster shows what is missing.");
}

} // namespace pg_ha
