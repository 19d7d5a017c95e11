// SPDX-License-Identifier: PostgreSQL
//
// Which logical replication slots a change of primary would lose. Heartbeats carry a key for each slot: the primary's
// for its failover slots, and a standby's for its finished copies.
#pragma once

#include "compat.hpp"
#include "shmem.hpp"

namespace pg_ha {

// False for a slot that is temporary or invalidated, and for one that only serves the initial copy of a table.
bool is_lasting_logical(const ReplicationSlotPersistentData &slot);

uint32 slot_key(const ReplicationSlotPersistentData &slot);

enum class SlotCopy { finished, under_way, none };
SlotCopy copy_on(const MemberRow &standby, const ReplicationSlotPersistentData &slot);

} // namespace pg_ha
