// SPDX-License-Identifier: PostgreSQL
#include "logical_slots.hpp"

#include "backend.hpp"

extern "C" {
#include "port/pg_crc32c.h"
#include "storage/procarray.h"
}

#include <algorithm>
#include <csignal>

namespace pg_ha {

bool UserSlot::is_lasting() const {
    unsigned subscription = 0;
    unsigned table = 0;
    return !is_invalidated(data) &&
           sscanf(name(), "pg_%u_sync_%u_", &subscription, &table) != 2; // NOLINT(cert-err34-c)
}

bool is_of_user(const SlotData &slot) {
    const std::string_view name = NameStr(slot.name);
    return slot.persistency == RS_PERSISTENT &&
           (slot.database != InvalidOid || (!name.starts_with("pg_ha_") && name != conflict_slot));
}

std::vector<UserSlot> user_slots() {
    std::vector<UserSlot> slots(static_cast<std::size_t>(max_replication_slots));
    std::size_t count = 0;
    guarded([&] {
        for_each_slot([&](const ReplicationSlot *slot) {
            if (is_of_user(slot->data))
                slots[count++] = {slot->data, user_of(slot)};
        });
    });
    slots.resize(count);
    return slots;
}

uint32 slot_key(std::string_view name) {
    pg_crc32c key = 0;
    INIT_CRC32C(key);
    COMP_CRC32C(key, name.data(), name.size());
    return key;
}

SlotNote slot_note(SlotKind kind, const char *name, XLogRecPtr lsn) {
    SlotNote note = {0, lsn, slot_key(name), kind, {}};
    strlcpy(note.name.data(), name, note.name.size());
    return note;
}

uint32 digest_of(const SlotData &slot) {
    pg_crc32c digest = slot_key(NameStr(slot.name));
    const uint64 state[] = {slot.restart_lsn, slot.confirmed_flush, slot.catalog_xmin};
    COMP_CRC32C(digest, state, sizeof(state));
    return digest;
}

uint32 digest_of_own_slots() {
    uint32 digest = 0;
    for_each_slot([&digest](const ReplicationSlot *slot) {
        if (SlotIsLogical(slot) && slot->data.persistency == RS_PERSISTENT && !is_invalidated(slot->data))
            digest += digest_of(slot->data);
    });
    return digest;
}

HeardSlots heard_slots() {
    HeardSlots heard;
    shared->slot_exchange.heard.read(&heard);
    return heard;
}

OwnSlots own_slots() {
    OwnSlots own;
    shared->slot_exchange.own.read(&own);
    return own;
}

bool has_note(const std::vector<SlotNote> &notes, uint64 member, SlotKind kind, uint32 key) {
    return std::ranges::any_of(
        notes, [&](const SlotNote &note) { return note.key == key && note.member == member && note.kind == kind; });
}

SlotCopy copy_on(const MemberRow &standby, const UserSlot &slot, const HeardSlots &heard) {
    if (has_note(heard.rows, standby.id, SlotKind::copy, slot_key(slot.name())))
        return SlotCopy::finished;
    if (slot.is_logical())
        return standby.synchronizes_slots ? SlotCopy::under_way : SlotCopy::none;
    return standby.has_slot_digest ? SlotCopy::none : SlotCopy::finished; // release 1.6 reports no physical copy
}

bool end_consumer(pid_t user) { return BackendPidGetProc(user) != nullptr && kill(user, SIGTERM) == 0; }

void hurry_slot_pass() {
    pg_atomic_fetch_add_u32(&shared->slot_exchange.changes, 1);
    wake_latch(shared->manager_latch);
}

} // namespace pg_ha
