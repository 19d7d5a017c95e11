// SPDX-License-Identifier: PostgreSQL
//
// Which of the users' replication slots a change of primary would lose. Functions that return a container may throw.
#pragma once

#include "compat.hpp"
#include "shmem.hpp"

#include <string_view>

namespace pg_ha {

using SlotData = ReplicationSlotPersistentData;

// Calls `visit` for each slot while holding its spinlock, so it must neither raise nor throw.
template <class Visit> void for_each_slot(Visit visit) {
    LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
    for (int i = 0; i < max_replication_slots; i++) {
        ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
        if (!slot->in_use)
            continue;
        SpinLockAcquire(&slot->mutex);
        visit(slot);
        SpinLockRelease(&slot->mutex);
    }
    LWLockRelease(ReplicationSlotControlLock);
}

struct UserSlot {
    SlotData data;
    pid_t user; // 0: it is not in use

    const char *name() const { return NameStr(data.name); }
    bool is_logical() const { return data.database != InvalidOid; }

    // False for a slot that is invalidated, and for one that only serves the initial copy of a table.
    bool is_lasting() const;
};

// Neither temporary, nor pg_ha's, nor PostgreSQL's own.
bool is_of_user(const SlotData &slot);
std::vector<UserSlot> user_slots();

uint32 slot_key(std::string_view name);
SlotNote slot_note(SlotKind kind, const char *name, XLogRecPtr lsn = InvalidXLogRecPtr);

// The sum of these over all valid logical slots is the digest of SharedSlots.
uint32 digest_of(const SlotData &slot);
uint32 digest_of_own_slots();

HeardSlots heard_slots();
OwnSlots own_slots();
bool has_note(const std::vector<SlotNote> &notes, uint64 member, SlotKind kind, uint32 key);

enum class SlotCopy { finished, under_way, none };
SlotCopy copy_on(const MemberRow &standby, const UserSlot &slot, const HeardSlots &heard);

// Terminates the user of a slot, unless that is recovery or the checkpointer, which invalidate slots. Raises nothing.
bool end_consumer(pid_t user);

void hurry_slot_pass();

} // namespace pg_ha
