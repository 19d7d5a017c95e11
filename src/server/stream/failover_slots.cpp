// SPDX-License-Identifier: PostgreSQL
//
// The consumers of logical slots on a primary, and the subscribers worker, which on a standby copies those slots
// (slot_copies.hpp).
//
// PostgreSQL holds the consumer of a failover slot back at the slots of synchronized_standby_slots. Each logical slot
// becomes a failover slot before its consumer reads, and that setting names confirmed_slot, which stands where the quorum
// has flushed everything. So a consumer neither sees a row that a later primary lacks, nor waits for a standby that is away.
//
// The worker holds that slot: one that is in use is taken for a standby that is there.  On a standby it keeps no WAL.
#include "failover_slots.hpp"

#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/logical_slots.hpp"
#include "shared/refusal.hpp"
#include "shared/slots.hpp"
#include "shared/wake_sources.hpp"
#include "shared/wal_files.hpp"
#include "slot_copies.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xlog.h"
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/slot.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/spin.h"
#include "utils/fmgroids.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <cstring>
#include <stdexcept>

namespace pg_ha {

namespace {

constexpr uint64 look_every_ns = UINT64CONST(1000000000); // for subscribers, and for WAL to be let go
constexpr long nobody_reads_ms = 200, try_again_ms = 1000;
constexpr long behind_ms_max = 20;
constexpr int naps_for_worker_max = 250;

bool is_set(const char *name) {
    const char *value = GetConfigOption(name, true, false);
    return value && value[0] != '\0';
}

XLogRecPtr safe_position() {
    const bool waits = shared->fence.is_armed() && shared->fence.wants_standbys();
    return waits ? flushed_by_quorum() : GetFlushRecPtr(nullptr);
}

// Returns true if a consumer is reading.
bool mark_logical_slots() {
    const bool is_member = shared->fence.is_armed();
    bool is_read = false;
    for_each_slot([&](ReplicationSlot *slot) {
        if (SlotIsLogical(slot) && is_member)
            mark_for_failover(slot, false);
        is_read = is_read || (is_failover_slot(slot->data) && user_of(slot) != 0);
    });
    return is_read;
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

// How long to wait now, in ms: nobody tells when a standby has confirmed.
long keep_slot() {
    static uint64 looked_at = 0, marked_at = 0;
    static bool subscribed = false;
    static long behind_ms = 1;
    SlotExchange &exchange = shared->slot_exchange;
    const uint64 now = boot_now_ns();
    if (now - marked_at >= look_every_ns / 10) {
        marked_at = now;
        subscribed = mark_logical_slots();
        pg_atomic_write_u32(&exchange.digest, digest_of_own_slots());
    }
    const bool is_read = subscribed || now < pg_atomic_read_u64(&exchange.consumer_began_ns) + look_every_ns;
    const XLogRecPtr stop = pg_atomic_read_u64(&exchange.consumers_stop_at), confirmed = safe_position();
    const bool moved = move_to(stop == InvalidXLogRecPtr ? confirmed : std::min(confirmed, stop));
    if (moved)
        wake_subscribers();
    if (now - looked_at >= look_every_ns) {
        looked_at = now;
        let_wal_go();
    }
    if (is_read)
        wake_at_wal_flush(); // after the broadcast above, which would cancel it
    if (!is_read || confirmed >= GetFlushRecPtr(nullptr)) {
        behind_ms = 0;
        return nobody_reads_ms;
    }
    ConditionVariableCancelSleep(); // a busy server flushes too often
    behind_ms = moved ? 1 : std::min(behind_ms + 1, behind_ms_max);
    return behind_ms;
}

// At a shutdown, PostgreSQL lets consumers read to the end only if the slot is there already. pg_upgrade needs that.
void confirm_last_wal() {
    constexpr int looks_max = 30;
    if (MyReplicationSlot == nullptr || RecoveryInProgress() || !mark_logical_slots())
        return;
    for (int look = 0, quiet_looks = 0; look < looks_max && quiet_looks < 3; look++) {
        pg_usleep(10000);
        XLogFlush(end_of_last_record());
        const XLogRecPtr confirmed = safe_position();
        quiet_looks = move_to(confirmed) || confirmed < GetFlushRecPtr(nullptr) ? 0 : quiet_looks + 1;
    }
}

// A standby only reserves the slot, because a process can hold just one.
long take_step() {
    static bool has_slot = false;
    has_slot = has_slot || slot_taken();
    if (RecoveryInProgress()) {
        if (MyReplicationSlot != nullptr)
            ReplicationSlotRelease();
        return copy_slots();
    }
    if (has_slot && MyReplicationSlot == nullptr)
        has_slot = slot_taken();
    stop_copying_slots(has_slot ? "" : "the consumers of logical slots wait: max_replication_slots leaves no slot for pg_ha");
    if (!has_slot)
        (void)mark_logical_slots();
    return has_slot ? keep_slot() : try_again_ms;
}

// ---- in a consumer's process --------------------------------------------------------------------------------------

void begin_to_decode() {
    if (!failover_slots_possible() || RecoveryInProgress())
        return;
    (void)mark_logical_slots();
    pg_atomic_write_u64(&shared->slot_exchange.consumer_began_ns, boot_now_ns());
    Latch *worker = shared->slot_exchange.worker_latch;
    // Just after a promotion, PostgreSQL would warn the consumer that the slot is not in use.
    for (int naps = 0; worker != nullptr && naps < naps_for_worker_max; naps++) {
        SetLatch(worker);
        if (const ReplicationSlot *slot = SearchNamedReplicationSlot(confirmed_slot, true); slot != nullptr && user_of(slot) != 0)
            return;
        pg_usleep(2000);
    }
}

bool changes_slots = false; // this transaction

const PQcommMethods *methods_below = nullptr;

// A walsender has its slot when it answers START_REPLICATION, and has read no WAL yet. The last byte of its keepalive
// asks the consumer to confirm what it has.
int put_stream_message(char type, const char *body, size_t length) {
    constexpr size_t keepalive_bytes = 18;
    SlotExchange &exchange = shared->slot_exchange;
    if (type == 'Z') // the command may have created or dropped a slot
        hurry_slot_pass();
    if (type == 'W' && MyReplicationSlot != nullptr && SlotIsLogical(MyReplicationSlot)) {
        begin_to_decode();
        while (pg_atomic_read_u32(&exchange.streams_wait) != 0)
            nap();
    }
    if (type != 'd' || length != keepalive_bytes || body[0] != 'k' || pg_atomic_read_u64(&exchange.consumers_stop_at) == 0)
        return methods_below->putmessage(type, body, length);
    char keepalive[keepalive_bytes];
    memcpy(keepalive, body, length);
    keepalive[length - 1] = 1;
    return methods_below->putmessage(type, keepalive, length);
}

} // namespace

void watch_logical_stream() {
    static PQcommMethods methods;
    if (!am_db_walsender)
        return;
    methods_below = PqCommMethods;
    methods = *methods_below;
    methods.putmessage = put_stream_message;
    PqCommMethods = &methods;
}

[[gnu::hot]] void before_slot_function(Oid function) {
    if (function == F_PG_LOGICAL_SLOT_GET_CHANGES || function == F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES ||
        function == F_PG_LOGICAL_SLOT_PEEK_CHANGES || function == F_PG_LOGICAL_SLOT_PEEK_BINARY_CHANGES ||
        function == F_PG_REPLICATION_SLOT_ADVANCE)
        begin_to_decode();
    else if (function == F_PG_CREATE_LOGICAL_REPLICATION_SLOT || function == F_PG_CREATE_PHYSICAL_REPLICATION_SLOT ||
             function == F_PG_DROP_REPLICATION_SLOT)
        changes_slots = true;
    else if (function == F_PG_GET_REPLICATION_SLOTS && strcmp(application_name, copier_application_name) == 0 && postmaster_stops())
        proc_exit(0); // a smart stop would wait for this session
}

[[gnu::hot]] void announce_slot_changes() {
    if (changes_slots)
        hurry_slot_pass();
    changes_slots = false;
}

bool failover_slots_possible() { return has_failover_slots && wal_level >= WAL_LEVEL_LOGICAL && max_replication_slots > 0; }

void failover_slots_install() {
    if (failover_slots_possible())
        slot_copies_install();
    if (failover_slots_possible() && !is_set("synchronized_standby_slots")) // a server that is no member may have its own
        SetConfigOption("synchronized_standby_slots", confirmed_slot, PGC_POSTMASTER, PGC_S_OVERRIDE);
}

void failover_slots_of_member() {
    if (!failover_slots_possible())
        return;
    SetConfigOption("synchronized_standby_slots", confirmed_slot, PGC_POSTMASTER, PGC_S_OVERRIDE);
    SetConfigOption("sync_replication_slots", "off", PGC_POSTMASTER, PGC_S_OVERRIDE); // it would compete for the copies
}

} // namespace pg_ha

void pg_ha_subscribers_main(Datum) {
    using namespace pg_ha;
    accept_worker_signals();
    BackgroundWorkerInitializeConnection(nullptr, nullptr, 0); // releasing a slot needs an entry in the process array
    before_shmem_exit([](int, Datum) { shared->slot_exchange.worker_latch = nullptr; }, 0);
    shared->slot_exchange.worker_latch = MyLatch;
    while (!ShutdownRequestPending) {
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, take_step(), PG_WAIT_EXTENSION);
        ConditionVariableCancelSleep();
        ResetLatch(MyLatch);
        CHECK_FOR_INTERRUPTS();
        reload_if_requested();
    }
    confirm_last_wal();
    proc_exit(1); // 1: start again if somebody terminated us
}
