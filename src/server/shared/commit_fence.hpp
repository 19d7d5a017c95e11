// SPDX-License-Identifier: PostgreSQL
//
// The commit fence's words in shared memory, and the order in which they are written and read. The node worker writes
// them, and every backend reads them at every commit (session/fence.cpp). Zeroed memory has no lease.
#pragma once

extern "C" {
#include "postgres.h"
#include "port/atomics.h"
}

namespace pg_ha {

// CLOCK_BOOTTIME, which also runs while the host is suspended. A reading takes about 25 ns.
uint64 boot_now_ns();

class CommitFence {
public:
    // True on a member of a cluster, where the fence applies. The postmaster or a bootstrap arms it permanently.
    bool is_armed() { return pg_atomic_read_u32(&armed_) != 0; }
    void arm() { pg_atomic_write_u32(&armed_, 1); }

    // Commits may be acknowledged before this time. It is 0 once the lease was ended.
    uint64 lease_until_ns() { return pg_atomic_read_u64(&until_ns_); }

    bool lease_holds_at(uint64 now_ns) {
        pg_read_barrier(); // the lease must have held after all that the caller has read
        const uint64 until = lease_until_ns();
        pg_read_barrier(); // the caller next reads what the node worker has written before the lease
        return now_ns < until;
    }

    // With 0, it ends the lease. Returns true if the lease has begun or ended.
    bool set_lease(uint64 until) {
        const uint64 before = lease_until_ns();
        pg_write_barrier();
        if (until == 0)
            end_lease();
        else
            pg_atomic_write_u64(&until_ns_, until);
        return (before == 0) != (until == 0);
    }

    // This is the only write that the node worker's signal handlers may make.
    void end_lease() {
        const uint64 until = lease_until_ns();
        if (const uint64 now = boot_now_ns(); until != 0) {
            pg_atomic_write_u64(&ended_ns_, Min(until, now));
            pg_atomic_write_u32(&ran_out_, until <= now);
        }
        pg_write_barrier();
        pg_atomic_write_u64(&until_ns_, 0);
        pg_memory_barrier(); // a WAL position that is read from now on covers each commit that has seen the lease
    }

    // How long ago the lease has ended. It is -1 if the lease holds, or if there never was one.
    int64 lease_gone_ms() {
        uint64 end = lease_until_ns();
        pg_read_barrier();
        if (end == 0)
            end = pg_atomic_read_u64(&ended_ns_);
        const uint64 now = boot_now_ns();
        return end == 0 || now < end ? -1 : static_cast<int64>((now - end) / 1000000);
    }

    // True if the lease has expired by itself, and not because this server ended it.
    bool lease_ran_out() {
        const uint64 until = lease_until_ns();
        pg_read_barrier();
        return until == 0 ? pg_atomic_read_u32(&ran_out_) != 0 : boot_now_ns() >= until;
    }

    // True once the sync set has what sessions see on this primary, which holds them until then. It means nothing in
    // recovery or while the fence is not armed, and only a restart clears it. settle() returns false if it was set.
    bool is_settled() { return pg_atomic_read_u32(&settled_) != 0; }
    bool settle() { return pg_atomic_exchange_u32(&settled_, 1) == 0; }

    // The write quorum that a commit must meet. It is 0 while it is unknown, and then there is no lease either.
    uint32 quorum() { return pg_atomic_read_u32(&quorum_); }
    bool wants_standbys() { return quorum() != 1; }

    // A lower quorum applies as soon as the Raft configuration allows it.
    void lower_quorum(uint32 allowed) {
        if (allowed < quorum())
            pg_atomic_write_u32(&quorum_, allowed);
    }

    // A higher quorum applies only once PostgreSQL waits by the new rule.
    void set_quorum(uint32 in_effect) {
        pg_atomic_write_u32(&quorum_, in_effect);
        pg_memory_barrier(); // a WAL position that is read from now on covers each commit that has seen the old quorum
    }

private:
    pg_atomic_uint64 until_ns_;

    // When and how the last lease has ended. They count only while until_ns_ is 0.
    pg_atomic_uint64 ended_ns_;
    pg_atomic_uint32 ran_out_;

    pg_atomic_uint32 armed_, settled_, quorum_;
};

} // namespace pg_ha
