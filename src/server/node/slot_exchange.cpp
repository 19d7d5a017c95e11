// SPDX-License-Identifier: PostgreSQL
#include "slot_exchange.hpp"

#include "shared/logical_slots.hpp"

namespace pg_ha {

namespace {

void add_to_heartbeat(const SlotNote &note, bool synchronizes, Outside &own) {
    SharedSlots &slots = own.logical_slots;
    if (note.kind == SlotKind::copy) {
        if (slots.copies.size() < shared_slots_max)
            slots.copies.push_back(note.key);
    } else if (slots.remembered.size() + (own.slots ? own.slots->size() : 0) >= shared_slots_max) {
        return;
    } else if (note.kind == SlotKind::physical && own.slots) {
        own.slots->push_back({note.name.data(), Lsn{note.lsn}});
    } else {
        slots.remembered.emplace_back(note.name.data());
        if (note.kind == SlotKind::logical && synchronizes)
            slots.for_failover.push_back(note.key);
    }
}

// The names that a member remembers count only while it is alive, because the primary may have dropped a slot since.
void add_notes_of(const MemberStatus &member, const Outside &said, std::vector<SlotNote> &notes) {
    const std::size_t first = notes.size();
    for (const uint32 key : said.logical_slots.copies)
        notes.push_back({0, 0, key, SlotKind::copy, {}});
    if (member.liveness == Liveness::alive || member.is_primary) {
        for (const OuterSlot &slot : said.slots.value_or(std::vector<OuterSlot>{}))
            notes.push_back(slot_note(SlotKind::physical, slot.name.c_str(), raw(slot.lsn)));
        for (const uint32 key : said.logical_slots.for_failover)
            notes.push_back({0, 0, key, SlotKind::logical, {}});
        for (const std::string &name : said.logical_slots.remembered)
            notes.push_back(slot_note(SlotKind::remembered, name.c_str()));
    }
    for (std::size_t i = first; i < notes.size(); i++)
        notes[i].member = raw(member.member.id);
}

} // namespace

void tell_own_slots(Outside &own) {
    static OwnSlots newest;
    static uint32 version = 0;
    if (OwnSlots read; shared->slot_exchange.own.version() != version)
        if (const uint32 seen = shared->slot_exchange.own.read(&read); seen != 0) {
            newest = std::move(read);
            version = seen;
        }
    const OwnSlotsHead &head = newest.head;
    own.logical_slots = {.at_risk = head.at_risk,
                         .synchronizes = head.synchronizes,
                         .lost = head.lost,
                         .accepts_risk = head.accepts_risk,
                         .catalog_xmin = head.catalog_xmin,
                         .digest = pg_atomic_read_u32(&shared->slot_exchange.digest),
                         .copied_at = Lsn{pg_atomic_read_u64(&shared->slot_exchange.copied_at)}};
    if (head.is_primary)
        own.slots.emplace();
    for (const SlotNote &note : newest.rows)
        add_to_heartbeat(note, head.synchronizes, own);
}

void publish_heard_slots(const Status &status) {
    const auto self = std::ranges::find_if(status.members, &MemberStatus::self);
    HeardSlots heard;
    for (const MemberStatus &member : status.members) {
        if (member.self)
            continue;
        const Outside said = outside_board().said_by(member.member.id);
        add_notes_of(member, said, heard.rows);
        if (!member.is_primary || member.liveness != Liveness::alive || !said.slots)
            continue;
        // Release 1.6 names a logical slot without the failover option only as one at risk.
        const SharedSlots &slots = said.logical_slots;
        heard.head = {raw(member.member.id), slots.digest.value_or(0),
                      !slots.for_failover.empty() || (!slots.digest && !slots.at_risk.empty()),
                      self != status.members.end() && said.successor == self->member.id};
        pg_atomic_write_u32(&shared->slot_exchange.primary_is_of_1_6, slots.digest ? 0 : 1);
    }
    static HeardSlots before;
    if (heard == before)
        return;
    shared->slot_exchange.heard.write(heard);
    if (heard.head.primary != before.head.primary || heard.head.is_named_successor != before.head.is_named_successor ||
        !std::ranges::equal(heard.rows, before.rows, {}, &SlotNote::key, &SlotNote::key)) {
        hurry_slot_pass();
        wake_latch(shared->slot_exchange.worker_latch);
    }
    before = std::move(heard);
}

} // namespace pg_ha
