// SPDX-License-Identifier: PostgreSQL
#include "sessions.hpp"

#include "compat.hpp"

extern "C" {
#include "miscadmin.h"
#include "storage/shmem.h"
#include "utils/timestamp.h"
}

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace pg_ha {

SessionTable *session_table = nullptr;

namespace {

// PostgreSQL aligns the table to a cache line, and the slots follow it.
constexpr std::size_t slots_offset = TYPEALIGN(alignof(SessionSlot), sizeof(SessionTable));

std::size_t session_table_bytes() { return slots_offset + MaxBackends * sizeof(SessionSlot); }

void wake_all_at(pg_atomic_uint32 *futex) {
    syscall(SYS_futex, &futex->value, FUTEX_WAKE, INT_MAX, nullptr, nullptr, 0);
}

} // namespace

void request_session_table() { RequestAddinShmemSpace(session_table_bytes()); }

void create_session_table() {
    bool found = false;
    session_table = static_cast<SessionTable *>(ShmemInitStruct("pg_ha sessions", session_table_bytes(), &found));
    if (found)
        return;
    memset(static_cast<void *>(session_table), 0, session_table_bytes());
    if (!pg_strong_random(&session_table->server_start, sizeof(session_table->server_start)))
        ereport(FATAL, (errmsg("pg_ha: could not generate a random number")));
}

std::span<SessionSlot> session_slots() {
    auto *first = reinterpret_cast<SessionSlot *>(reinterpret_cast<char *>(session_table) + slots_offset);
    return {first, static_cast<std::size_t>(MaxBackends)};
}

SessionSlot *own_session_slot() { return &session_slots()[backend_index()]; }

void announce_snapshot() {
    pg_atomic_write_u64(&session_table->reloaded_at, PgReloadTime);
    pg_atomic_fetch_add_u32(&session_table->snapshots, 1);
    wake_all_at(&session_table->snapshots);
}

void announce_role(uint32 digest) {
    if (pg_atomic_exchange_u32(&session_table->role_digest, digest) != digest)
        wake_all_at(&session_table->role_digest);
}

void wait_for_change(pg_atomic_uint32 *futex, uint32 seen, int timeout_ms) {
    const timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000L};
    syscall(SYS_futex, &futex->value, FUTEX_WAIT, seen, &timeout, nullptr, 0);
}

} // namespace pg_ha
