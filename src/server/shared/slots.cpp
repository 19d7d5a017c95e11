// SPDX-License-Identifier: PostgreSQL
//
// Slots are moved without a stream, by whoever knows how far somebody is.  What PostgreSQL refuses (all slots
// in use, one that is in use, a full disk) is an answer here, no error.
#include "slots.hpp"

#include "backend.hpp"
#include "compat.hpp"

extern "C" {
#include "postgres.h"
#include "replication/slot.h"
#include "storage/condition_variable.h"
#include "storage/lwlock.h"
#include "storage/spin.h"
#include "utils/builtins.h"
}

namespace pg_ha {

namespace {

void move_slot(const char *name, XLogRecPtr lsn, bool carried) {
    const bool missing = SearchNamedReplicationSlot(name, true) == nullptr;
    if (missing)
        create_physical_slot(name);
    else
        acquire_slot(name);
    if (SlotIsLogical(MyReplicationSlot))
        ereport(ERROR, (errmsg("replication slot \"%s\" already exists here as a logical slot", name)));
    ReplicationSlot *slot = MyReplicationSlot;
    SpinLockAcquire(&slot->mutex);
    slot->data.restart_lsn = lsn;
    if (carried) {
        namestrcpy(&slot->data.plugin, carried_mark);
        slot->data.xmin = slot->data.catalog_xmin = InvalidTransactionId;
        slot->effective_xmin = slot->effective_catalog_xmin = InvalidTransactionId;
    }
    SpinLockRelease(&slot->mutex);
    ReplicationSlotMarkDirty();
    ReplicationSlotsComputeRequiredLSN();
    if (carried)
        ReplicationSlotsComputeRequiredXmin(false);
    if (missing)
        ReplicationSlotSave(); // moves are saved by the next checkpoint, which is what removes WAL
    ReplicationSlotRelease();
}

template <class Change> std::string try_to(const Change &change) {
    try {
        guarded(change);
        return "";
    } catch (const BackendError &error) {
        guarded([] {
            ConditionVariableCancelSleep();
            if (MyReplicationSlot)
                ReplicationSlotRelease();
        });
        return error.what();
    }
}

} // namespace

std::optional<Lsn> slot_position(const char *name) {
    bool found = false;
    XLogRecPtr lsn = InvalidXLogRecPtr;
    guarded([&] {
        LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
        if (ReplicationSlot *slot = SearchNamedReplicationSlot(name, false)) {
            found = true;
            SpinLockAcquire(&slot->mutex);
            lsn = slot->data.restart_lsn;
            SpinLockRelease(&slot->mutex);
        }
        LWLockRelease(ReplicationSlotControlLock);
    });
    return found ? std::optional(static_cast<Lsn>(lsn)) : std::nullopt;
}

std::string hold_slot(const char *name, Lsn from) {
    return try_to([name, from] { move_slot(name, raw(from), false); });
}

std::string carry_slot(const char *name, Lsn from) {
    return try_to([name, from] { move_slot(name, raw(from), true); });
}

std::string take_slot(const char *name) {
    return try_to([name] {
        const ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);
        if (slot != nullptr && slot->data.restart_lsn == InvalidXLogRecPtr && !is_invalidated(slot->data))
            return acquire_slot(name);
        if (slot != nullptr)
            drop_free_slot(name);
        create_physical_slot(name);
    });
}

std::string drop_slot(const char *name) {
    return try_to([name] { drop_free_slot(name); });
}

} // namespace pg_ha
