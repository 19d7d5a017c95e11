// SPDX-License-Identifier: PostgreSQL
//
// Shared memory: its creation, and what several rooms do with it.
//
// The startup hook runs in the postmaster at every start and in every crash-restart cycle, on wiped
// memory.
#include "shmem.hpp"
#include "core/planted.hpp"
#include "driver/outside.hpp"
#include "guc.hpp"

extern "C" {
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "replication/syncrep.h"
#include "replication/walsender_private.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/wait_event.h"
}

#include <ctime>

namespace pg_ha {

Shared *shared = nullptr;

namespace {

uint64 lease_looked_ns_ = 0;

// Rows for one list of slots. A member may remember more slots than it has room for. Pages that no row has reached take no memory.
std::size_t slot_capacity() { return 2 * shared_slots_max + std::size_t{2} * ha_members_max * static_cast<std::size_t>(max_replication_slots); }
std::size_t slot_list_bytes() { return slot_capacity() * (sizeof(SlotRow) + 2 * sizeof(SlotNote)); }

} // namespace

void request_shared() {
    RequestAddinShmemSpace(MAXALIGN(sizeof(Shared) + slot_list_bytes()));
    RequestNamedLWLockTranche(watermark_tranche, 1);
}

void create_shared() {
    bool found = false;
    shared = static_cast<Shared *>(ShmemInitStruct("pg_ha", sizeof(Shared) + slot_list_bytes(), &found));
    if (found)
        return;
    memset(static_cast<void *>(shared), 0, sizeof(Shared));
    auto *notes = reinterpret_cast<SlotNote *>(shared + 1);
    shared->slot_exchange.own.use(notes, slot_capacity());
    shared->slot_exchange.heard.use(notes + slot_capacity(), slot_capacity());
    shared->slots.use(reinterpret_cast<SlotRow *>(notes + 2 * slot_capacity()), slot_capacity());
}

void sleep_on_latch(long ms) {
    (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms, PG_WAIT_EXTENSION);
    ResetLatch(MyLatch);
    CHECK_FOR_INTERRUPTS();
}

void require_library() {
    if (!shared && guc_mode == mode_observe)
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("pg_ha only observes on this server"),
                        errhint("\"pg_hactl observed\" on this host shows what it would have done. It acts with pg_ha.mode = automatic.")));
    if (!shared)
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("pg_ha must be loaded through shared_preload_libraries"),
                        errhint("Add pg_ha to shared_preload_libraries and restart the server.")));
}

[[gnu::hot]] uint64 boot_now_ns() {
    timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return static_cast<uint64>(now.tv_sec) * UINT64CONST(1000000000) + static_cast<uint64>(now.tv_nsec);
}

namespace {

bool read_part(Snapshot *out, size_t bytes) {
    if (!shared || !shared->snapshot.read(out, bytes))
        out->valid = false;
    if (!out->valid)
        return false;
    make_readable(out->reason);
    make_readable(out->failover_reason);
    make_readable(out->order_ended);
    make_readable(out->fence_reason);
    return true;
}

} // namespace

// A text quotes paths, messages of the system and what other members say, and may be cut inside a character.
void make_readable(char *text) {
    int encoding = GetDatabaseEncoding();
    for (char *at = text; *at != '\0';) {
        int length = IS_HIGHBIT_SET(*at) ? pg_encoding_verifymbchar(encoding, at, static_cast<int>(strlen(at))) : 1;
        if (length > 0)
            at += length;
        else
            *at++ = '?';
    }
}

bool read_snapshot(Snapshot *out) {
    if (!read_part(out, sizeof(Snapshot)))
        return false;
    for (int i = 0; i < out->member_count; i++) {
        make_readable(out->members[i].reason);
        make_readable(out->members[i].defect_detail);
        make_readable(out->members[i].problem);
    }
    make_readable(out->problems);
    return true;
}

bool read_snapshot_head(Snapshot *out) {
    return read_part(out, offsetof(Snapshot, members));
}

const Snapshot *snapshot_head() {
    auto *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    read_snapshot_head(seen);
    return seen;
}

SlotTable read_slots() {
    SlotTable table;
    shared->slots.read(&table);
    for (SlotRow &row : table.rows)
        make_readable(row.reason);
    return table;
}

bool post_manager_note(const char *code, const char *text) {
    const uint32 written = pg_atomic_read_u32(&shared->manager_notes_written);
    if (written - pg_atomic_read_u32(&shared->manager_notes_taken) >= ha_manager_notes_max)
        return false;
    pg_memory_barrier();
    ManagerNote *note = &shared->manager_notes[written % ha_manager_notes_max];
    strlcpy(note->code, code, sizeof(note->code));
    strlcpy(note->text, text, sizeof(note->text));
    pg_write_barrier();
    pg_atomic_write_u32(&shared->manager_notes_written, written + 1);
    wake_latch(shared->node_latch);
    return true;
}

// Up to version 15 the postmaster may hear of a worker's end just before it goes to sleep, and starts another one only up to a minute
// later.  This signal wakes it, and means nothing else.
void remind_postmaster() { kill(PostmasterPid, SIGUSR1); }

bool take_manager_note(ManagerNote *out) {
    const uint32 taken = pg_atomic_read_u32(&shared->manager_notes_taken);
    if (taken == pg_atomic_read_u32(&shared->manager_notes_written))
        return false;
    pg_read_barrier();
    *out = shared->manager_notes[taken % ha_manager_notes_max];
    pg_memory_barrier();
    pg_atomic_write_u32(&shared->manager_notes_taken, taken + 1);
    return true;
}

[[gnu::hot]] bool lease_holds() {
    if (!shared || !shared->fence.is_armed() || planted(Bug::lease_not_checked))
        return true;
    lease_looked_ns_ = boot_now_ns();
    return shared->fence.lease_holds_at(lease_looked_ns_);
}

uint64 lease_looked_ns() { return lease_looked_ns_; }

[[gnu::hot]] XLogRecPtr flushed_by_quorum() { return reinterpret_cast<volatile WalSndCtlData *>(WalSndCtl)->lsn[SYNC_REP_WAIT_FLUSH]; }

bool quorum_has(XLogRecPtr end) { return !shared->fence.wants_standbys() || flushed_by_quorum() >= end; }

} // namespace pg_ha
