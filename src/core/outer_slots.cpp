// SPDX-License-Identifier: PostgreSQL
//
// Slots are moved forward only: their owner may have read from this server while it was the primary, or still does.
#include "outer_slots.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

const SlotHere *find_slot(const std::vector<SlotHere> &here, const std::string &name) {
    const auto it = std::find_if(here.begin(), here.end(), [&](const SlotHere &slot) { return slot.name == name; });
    return it == here.end() ? nullptr : &*it;
}

void carry(const OuterSlot &slot, const SlotHere *here, const RetentionSight &sight, OuterDecision &decision) {
    RetentionRow row = outer_row(slot.lsn, sight);
    row.slot = slot.name;
    if (slot.lsn == Lsn::none) {
        row = {};
        row.slot = slot.name;
        row.reason = "it has not been used yet";
    }
    const auto segment = [&](Lsn lsn) { return raw(lsn) / sight.segment_bytes; };
    if (row.state == Retention::following && segment(row.from) < segment(sight.oldest)) {
        row.state = Retention::dropped;
        row.reason = "the WAL from " + to_string(row.from) + " to " + to_string(sight.oldest) + " has been removed here";
    }
    const bool wanted = sight.limits.bytes > 0;
    const bool ours = here == nullptr || (here->carried && !here->active);
    // Its owner may have read on from a primary that is cut off: not beyond what this server has.
    const Lsn hold = slot.lsn == Lsn::none ? Lsn::none : std::min(sight.own.lsn, std::max({row.from, sight.oldest, here ? here->lsn : Lsn::none}));
    if (ours && here && (!wanted || here->lost))
        decision.steps.push_back({slot.name, true, Lsn::none, ""});
    if (ours && wanted && (!here || here->lost || here->xmin || segment(hold) != segment(here->lsn)))
        decision.steps.push_back({slot.name, false, hold, ""});
    decision.rows.push_back(std::move(row));
}

} // namespace

OuterDecision carry_slots(const std::vector<OuterSlot> &primary, const std::vector<SlotHere> &here,
                          const RetentionSight &sight) {
    OuterDecision decision;
    for (const SlotHere &slot : here)
        if (slot.carried && !slot.active && std::none_of(primary.begin(), primary.end(), [&](const OuterSlot &other) {
                return other.name == slot.name;
            }))
            decision.steps.push_back({slot.name, true, Lsn::none,
                                      "drops replication slot " + slot.name + ", which kept WAL from " +
                                          to_string(slot.lsn) + " on: the primary has no slot with that name"});
    for (const OuterSlot &slot : primary)
        carry(slot, find_slot(here, slot.name), sight, decision);
    return decision;
}

} // namespace pg_ha
