// SPDX-License-Identifier: PostgreSQL
#include "logical_slots.hpp"

extern "C" {
#include "port/pg_crc32c.h"
}

#include <algorithm>

namespace pg_ha {

bool is_lasting_logical(const ReplicationSlotPersistentData &slot) {
    unsigned subscription = 0;
    unsigned table = 0;
    return slot.database != InvalidOid && slot.persistency == RS_PERSISTENT && !is_invalidated(slot) &&
           sscanf(NameStr(slot.name), "pg_%u_sync_%u_", &subscription, &table) != 2; // NOLINT(cert-err34-c)
}

uint32 slot_key(const ReplicationSlotPersistentData &slot) {
    pg_crc32c key = 0;
    INIT_CRC32C(key);
    COMP_CRC32C(key, NameStr(slot.name), strlen(NameStr(slot.name)));
    return key;
}

SlotCopy copy_on(const MemberRow &standby, const ReplicationSlotPersistentData &slot) {
    if (!is_failover_slot(slot))
        return SlotCopy::none;
    if (std::count(standby.slot_copies.keys, standby.slot_copies.keys + standby.slot_copies.count, slot_key(slot)) > 0)
        return SlotCopy::finished;
    return standby.synchronizes_slots ? SlotCopy::under_way : SlotCopy::none;
}

} // namespace pg_ha
