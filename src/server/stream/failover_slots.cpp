// SPDX-License-Identifier: PostgreSQL
//
// Logical slots that survive a failover.  PostgreSQL copies them to the standbys itself, by a worker that asks the
// primary (sync_replication_slots, from 17 on), and holds subscribers back until standbys have what they get
// (synchronized_standby_slots).  Both want physical slots through which standbys stream, and a primary that never changes.
// Members have neither, so this file gives PostgreSQL what it looks for:
//
//  - One physical slot on every member, confirmed_slot.  On the primary it stands where the quorum has flushed
//    everything: what a subscriber gets, every server has that can be elected.  So a subscriber neither sees a row that a
//    later primary lacks nor waits for a standby that is away, and nothing has to change when members come and go.
//  - The settings that name this slot, in memory only.
//  - The real primary, when the copying worker connects (gate.cpp).
//
// The slot is held by a worker of its own: one that is in use is taken for a standby that is there.  On a standby it
// keeps no WAL.
#include "failover_slots.hpp"

#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/shmem.hpp"
#include "shared/slots.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/slot.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/pmsignal.h"
#include "storage/spin.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <stdexcept>

namespace pg_ha {

namespace {

constexpr uint64 look_every_ns = UINT64CONST(1000000000); // for subscribers, and for WAL to be let go
constexpr uint64 hurry_copier_ns = UINT64CONST(120000000000);
constexpr long nobody_reads_ms = 200, try_again_ms = 1000;
constexpr long behind_ms_max = 20;

bool is_set(const char *name) {
    const char *value = GetConfigOption(name, true, false);
    return value && value[0] != '\0';
}

XLogRecPtr safe_position() {
    const bool waits = pg_atomic_read_u32(&shared->armed) != 0 && standbys_wanted();
    return waits ? flushed_by_quorum() : GetFlushRecPtr(nullptr);
}

bool somebody_subscribes() {
    bool found = false;
    LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
    for (int i = 0; i < max_replication_slots && !found; i++) {
        ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
        if (!slot->in_use)
            continue;
        SpinLockAcquire(&slot->mutex);
        found = SlotIsLogical(slot) && is_failover_slot(slot->data) && user_of(slot) != 0;
        SpinLockRelease(&slot->mutex);
    }
    LWLockRelease(ReplicationSlotControlLock);
    return found;
}

// True: it has moved.
bool move_to(XLogRecPtr lsn) {
    ReplicationSlot *slot = MyReplicationSlot;
    SpinLockAcquire(&slot->mutex);
    const bool moved = slot->data.restart_lsn != lsn;
    slot->data.restart_lsn = lsn;
    SpinLockRelease(&slot->mutex);
    return moved;
}

void let_wal_go() {
    ReplicationSlotMarkDirty();
    ReplicationSlotsComputeRequiredLSN();
}

// False: all slots may be in use.  The reason is told once, until it is another one.
bool slot_taken() {
    static char told[sizeof(Failure::text)];
    const Failure failure = run_cpp([] {
        if (const std::string error = take_slot(confirmed_slot); !error.empty())
            throw std::runtime_error(error);
    });
    if (failure.failed && strcmp(told, failure.text) != 0)
        ereport(LOG, (errmsg("pg_ha: logical subscribers have to wait: %s", failure.text),
                      errhint("Raise max_replication_slots: pg_ha needs one free slot.")));
    strlcpy(told, failure.text, sizeof(told));
    return !failure.failed;
}

// The postmaster starts PostgreSQL's worker again at most every 10 s, but only when something wakes it.
void have_copier_started() {
    if (pg_atomic_read_u32(&shared->gate_term) != 0 && pg_atomic_read_u32(&shared->slot_copier) == 0 && slots_are_copied())
        SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
}

// That worker sleeps for up to 30 s while no copy advances.  It logs each attempt at an unfinished copy, so this ends.
void hurry_copier() {
    const uint64 since = pg_atomic_read_u64(&shared->lacks_slots_since_ns);
    if (const uint32 copier = pg_atomic_read_u32(&shared->slot_copier); copier != 0 && since != 0 && boot_now_ns() - since < hurry_copier_ns)
        kill(static_cast<pid_t>(copier), SIGUSR1); // sets its latch
}

// How long to wait now, in ms: nobody tells when a standby has confirmed.
long keep_slot() {
    static uint64 looked_at = 0;
    static bool subscribed = false;
    static long behind_ms = 1;
    const uint64 now = boot_now_ns();
    const bool look = now - looked_at >= look_every_ns;
    if (look) {
        looked_at = now;
        subscribed = somebody_subscribes();
    }
    const XLogRecPtr confirmed = RecoveryInProgress() ? InvalidXLogRecPtr : safe_position();
    const bool moved = move_to(confirmed);
    if (moved)
        wake_subscribers();
    if (look)
        let_wal_go();
    if (look && RecoveryInProgress()) {
        have_copier_started();
        hurry_copier();
    }
    if (!subscribed || RecoveryInProgress())
        return nobody_reads_ms;
    behind_ms = moved ? 1 : std::min(behind_ms + 1, behind_ms_max);
    return behind_ms;
}

// ---- in PostgreSQL's worker that copies ---------------------------------------------------------------------------

bool copies_slots = false;
XLogRecPtr primary_is_at = InvalidXLogRecPtr; // with the slot that has ended the worker

// Finds the next LSN in a text, and moves `text` behind it.  InvalidXLogRecPtr if there is none.
XLogRecPtr next_lsn_in(const char *&text) {
    constexpr char digits[] = "0123456789ABCDEF";
    for (text += strcspn(text, digits); *text != '\0'; text += strcspn(text, digits)) {
        unsigned high = 0, low = 0;
        int length = 0;
        if (sscanf(text, "%8X/%8X%n", &high, &low, &length) == 2) {
            text += length;
            return static_cast<uint64>(high) << 32 | low;
        }
        text += strspn(text, digits);
    }
    return InvalidXLogRecPtr;
}

// The new primary had an older copy than this server, and the consumer is away.  Each time PostgreSQL would end its worker at
// this slot, and never come to those behind it.  The consumer has had all up to the later position, so it misses nothing here either; one that
// names no position of its own may get the end of a transaction again.
void move_copy_back(int, Datum) {
    ReplicationSlot *slot = MyReplicationSlot;
    if (primary_is_at == InvalidXLogRecPtr || !slot)
        return;
    SpinLockAcquire(&slot->mutex);
    slot->data.confirmed_flush = primary_is_at;
    SpinLockRelease(&slot->mutex);
    ReplicationSlotMarkDirty();
    ReplicationSlotSave();
    ereport(LOG, (errmsg("pg_ha: moving the copy of replication slot \"%s\" back to its position on the primary", NameStr(slot->data.name)),
                  errdetail("Otherwise PostgreSQL would synchronize no other slots until this slot's consumer reads again.")));
}

} // namespace

// Only the error has the primary's position.  It is an internal error with two LSNs: the slot's own, and an earlier one.
void note_copy_ahead(const ErrorData *error) {
    if (!copies_slots || error->elevel != ERROR || error->sqlerrcode != ERRCODE_INTERNAL_ERROR || !error->detail || !MyReplicationSlot)
        return;
    const char *rest = error->detail;
    const XLogRecPtr first = next_lsn_in(rest), second = next_lsn_in(rest);
    if (first != second && std::max(first, second) == MyReplicationSlot->data.confirmed_flush)
        primary_is_at = std::min(first, second);
}

void watch_slot_copier() {
    if (MyBackendType == B_BACKEND) // pg_sync_replication_slots(): whoever calls it is told
        return;
    copies_slots = true;
    before_shmem_exit(move_copy_back, static_cast<Datum>(0));
}

bool failover_slots_possible() { return has_failover_slots && wal_level >= WAL_LEVEL_LOGICAL && max_replication_slots > 0; }

bool slots_are_copied() {
    return failover_slots_possible() && strcmp(GetConfigOption("sync_replication_slots", false, false), "on") == 0;
}

void failover_slots_install() {
    if (failover_slots_possible() && !is_set("synchronized_standby_slots")) // a server that is no member may have its own
        SetConfigOption("synchronized_standby_slots", confirmed_slot, PGC_POSTMASTER, PGC_S_OVERRIDE);
}

void failover_slots_of_member() {
    if (!failover_slots_possible())
        return;
    SetConfigOption("synchronized_standby_slots", confirmed_slot, PGC_POSTMASTER, PGC_S_OVERRIDE);
    SetConfigOption("primary_slot_name", confirmed_slot, PGC_POSTMASTER, PGC_S_OVERRIDE);
    if (slots_are_copied()) // else PostgreSQL does not copy
        SetConfigOption("hot_standby_feedback", "on", PGC_POSTMASTER, PGC_S_OVERRIDE);
}

} // namespace pg_ha

void pg_ha_subscribers_main(Datum) {
    using namespace pg_ha;
    pqsignal(SIGHUP, SignalHandlerForConfigReload);
    pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
    BackgroundWorkerUnblockSignals();
    for (bool taken = false; !ShutdownRequestPending;) {
        taken = taken || slot_taken();
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, taken ? keep_slot() : try_again_ms,
                        PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
        CHECK_FOR_INTERRUPTS();
        if (ConfigReloadPending) {
            ConfigReloadPending = false;
            ProcessConfigFile(PGC_SIGHUP);
        }
    }
    proc_exit(1); // 1: start again if somebody terminated us
}
