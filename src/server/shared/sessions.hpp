// SPDX-License-Identifier: PostgreSQL
//
// What other processes need to know of each client session, in shared memory of its own, because its size depends on
// max_connections. There is no lock: a process that has not authenticated reads it, and may exit at any moment.
#pragma once

#include "lock_holders.hpp"
#include "routing/messages.hpp"
#include "shmem.hpp"

#include <algorithm>
#include <span>

namespace pg_ha {

// See lock_holders.hpp.
struct LockHolder {
    // The routed backend that is a holder, or 0. It is written after the other fields.
    pg_atomic_uint32 pid;
    volatile CarryObstacle obstacle;
    volatile bool has_begun_answer;
    volatile bool may_end;   // in a switchover that cannot carry it
    volatile bool is_exempt; // no switchover waits for it
    volatile bool has_only_session_locks;
    int64 transaction_start; // TimestampTz
    char user[NAMEDATALEN];
    char database[NAMEDATALEN];
    char application[NAMEDATALEN];
};

// Writer: the session's backend.
struct alignas(PG_CACHE_LINE_SIZE) SessionSlot {
    // The start of the open transaction (TimestampTz), if a drain would wait for it; 0: there is none.
    pg_atomic_uint64 transaction_start;

    // Since when the session has state that ends it in a switchover, and that it may soon release; 0: it has none.
    pg_atomic_uint64 brief_state_start;

    // The gates of session/reservation_gates.hpp that the open transaction has passed. It is written after `gated_pid`
    // and `database`, also without a router.
    pg_atomic_uint32 passed_gates;
    pid_t gated_pid;

    // The routed backend that has, or is about to get, advisory locks, LISTEN or a transaction that can be carried,
    // and no other pin.
    pg_atomic_uint32 departing_pid;

    // The routed backend that ask_to_leave() has signaled. Writer: its caller.
    pg_atomic_uint32 leaving_pid;

    // Not 0 if the backend has yet to tell its router of a pg_cancel_backend(). Writer: also the caller's backend.
    pg_atomic_uint32 cancel_is_pending;

    // The database whose other backends must exit for the running command, or 0. Direct sessions write it too.
    pg_atomic_uint32 awaited_database;

    // 0 unless the session came through a router. It is written after the fields below, and cleared after the session's
    // last commit.
    pg_atomic_uint32 routed_pid;
    routing::ConnectionId connection;
    uint64 cancel_key;
    uint8 cancel_tail[routing::cancel_tail_bytes]; // zeros for protocol 3.0
    Oid login_role;
    Oid database;
    volatile Oid current_role;
    bool has_password;
    uint64 login_hash; // of the role's name and password
    routing::Splitting splitting;
    bool read_only;
    volatile routing::Pin pin;
    volatile routing::Pin hidden_pin; // as in routing::Mobility, or the router's
    char router_address[48];

    // A hash of routing::Request::client_host, and what a switchover would do, as of the end of the last request.
    volatile uint64 client_host;
    volatile bool has_guarding_pin;
    volatile bool ends_with_transaction;

    // The routed backend that routing::Untracked has named. Writer: its router's status connection.
    pg_atomic_uint32 untracked_pid;

    // In a pool, the cancel key changes with the client.
    bool is_pooled;
    volatile bool is_kept;
    char kept_for[NAMEDATALEN]; // the library of the first volatile function that the client has called, or empty

    // The signals for the client with that key (routed/link/client_pids.hpp). Writer: their senders.
    pg_atomic_uint32 signals_begun;
    pg_atomic_uint32 signals_ended;

    // The router's last report on this backend's pool (BOOTTIME). Writer: that router's status connection.
    pg_atomic_uint64 pool_reported_ns;
    routing::PoolFigures pool;

    LockHolder holder;
};

inline constexpr int routers_max = 10000;

struct SessionTable {
    uint64 server_start; // random, and different after each crash restart

    // New transactions wait until then (BOOTTIME). Writer: whoever drains.
    pg_atomic_uint64 drain_until_ns;
    pg_atomic_uint64 drain_middle_ns;
    volatile pid_t draining_pid;

    // The last drain was that of a switchover whose successor can continue transactions. Writer: whoever drains.
    volatile bool carries_transactions;

    // Until then, a former primary does not restart, so that ha_switchover() can answer (BOOTTIME). Writer: its caller.
    pg_atomic_uint64 no_restart_until_ns;

    // The member that shall prepare for a switchover, and until when (BOOTTIME). Writer: the switchover's caller.
    pg_atomic_uint64 prepared_successor;
    pg_atomic_uint64 prepare_until_ns;

    // The end of the newest commit record, which may not be flushed. Writer: each backend, before the fence
    // checks its lease.
    pg_atomic_uint64 newest_commit;
    pg_atomic_uint32 unpublished_commits; // other sessions may see these before `newest_commit` covers them

    // Until then, routers are told that connections are short (BOOTTIME). Writer: a routed login that is refused.
    pg_atomic_uint64 full_until_ns;

    // The same for the CONNECTION LIMIT of the role or database with this OID.
    pg_atomic_uint64 at_limit_until_ns;
    pg_atomic_uint32 at_limit;

    // What the backends have dropped from their statement stores for lack of memory.
    pg_atomic_uint64 evicted_plans;
    pg_atomic_uint64 evicted_clients;

    // A futex that status connections wait on. Writer: node worker, after each snapshot.
    pg_atomic_uint32 snapshots;

    // When the settings were last read (TimestampTz). Writer: node worker.
    pg_atomic_uint64 reloaded_at;

    // A futex that changes only with this server's role. Writer: the status connection that notices a change first.
    pg_atomic_uint32 role_digest;

    // Each status connection holds one place until this time (BOOTTIME), and extends it. It may exit without notice.
    pg_atomic_uint64 status_places[routers_max];
};

extern SessionTable *session_table;

// For hooks.cpp.
void request_session_table();
void create_session_table();

std::span<SessionSlot> session_slots();
SessionSlot *own_session_slot(); // of a client backend or walsender, after its authentication

void announce_snapshot();
void announce_role(uint32 digest);
void wait_for_change(pg_atomic_uint32 *futex, uint32 seen, int timeout_ms); // returns early if it differs from `seen`

// Returns 0 unless the slot has a routed session. The caller may then read its other fields.
inline uint32 routed_pid_of(SessionSlot &slot) {
    const uint32 pid = pg_atomic_read_u32(&slot.routed_pid);
    pg_read_barrier();
    return pid;
}

inline bool is_untracked(SessionSlot *slot) {
    return pg_atomic_read_u32(&slot->untracked_pid) == pg_atomic_read_u32(&slot->routed_pid);
}

// Why a routed backend's session cannot move, as far as the backend or its router has found.
inline routing::Pin pin_of(SessionSlot *slot) {
    const routing::Pin own = slot->pin;
    return own == routing::Pin::none && is_untracked(slot) ? routing::Pin::protocol : own;
}

inline uint64 time_of_pool_report(SessionSlot *slot) {
    return pg_atomic_read_u32(&slot->routed_pid) != 0 ? pg_atomic_read_u64(&slot->pool_reported_ns) : 0;
}

// True for one backend of each pool: the one whose slot has the newest report.
inline bool has_pool_report(SessionSlot *slot) {
    constexpr uint64 pool_report_lasts_ns = uint64{4} * 1000 * 1000 * 1000;
    const uint64 time = time_of_pool_report(slot);
    pg_read_barrier();
    return time != 0 && boot_now_ns() < time + pool_report_lasts_ns &&
           std::ranges::none_of(session_slots(), [slot, time](SessionSlot &other) {
               return &other != slot && time_of_pool_report(&other) > time && other.pool.router == slot->pool.router &&
                      other.database == slot->database && other.login_role == slot->login_role;
           });
}

// The pinned clients of the pool whose report this slot has. The limit is for a client that poses as a router.
inline uint32 pinned_clients_of(SessionSlot *slot) {
    constexpr uint32 pinned_clients_max = 100000;
    const uint32 reported = slot->pool.pinned_clients;
    return reported != 0 && has_pool_report(slot) ? std::min(reported, pinned_clients_max) : 0;
}

} // namespace pg_ha
