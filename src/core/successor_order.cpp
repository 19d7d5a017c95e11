// SPDX-License-Identifier: PostgreSQL
#include "successor_order.hpp"

#include "planted.hpp"
#include "service.hpp"

#include <algorithm>
#include <array>
#include <bit>

namespace pg_ha {

namespace {

// A report is up to a heartbeat old, so a lead of less than one WAL segment may not exist.
constexpr std::uint64_t clear_lead_bytes = 16 << 20;

// Speed has a rule of its own, and the other two concern the cluster rather than the member that reports them.
constexpr DefectSet unranked_defects =
    bit_of(Defect::replay_slow) | bit_of(Defect::wraparound_near) | bit_of(Defect::copy_running);

constexpr DefectSet defects_for_clients = bit_of(Defect::certificate_expired) | bit_of(Defect::schema_fails) |
                                          bit_of(Defect::routers_fail) | bit_of(Defect::config_differs);

// Less is better. A defect that clients would notice outweighs all that they would not.
std::pair<int, int> weight_of_defects(const Successor &member) {
    const DefectSet defects = planted(Bug::flaws_unranked) ? 0 : member.fitness.defects & ~unranked_defects;
    return {std::popcount(defects & defects_for_clients), std::popcount(defects)};
}

unsigned lost_slots(const Successor &member) {
    return std::max(member.fitness.missing_slots, member.fitness.has(Defect::lacks_slots) ? 1U : 0U);
}

bool leads_by(const Successor &one, const Successor &other, std::uint64_t bytes) {
    return one.position >= Position{other.position.timeline, Lsn{raw(other.position.lsn) + bytes}};
}

// The rules, most important first. Each element is true if that rule does not put `one` behind `other`.
std::array<bool, 11> merits(const Successor &one, const Successor &other) {
    return {one.fitness.candidacy <= other.fitness.candidacy,
            !is_better_candidate(other.fitness, one.fitness),
            lost_slots(one) <= lost_slots(other), // the only loss that cannot be undone
            !leads_by(other, one, relayed_bytes_max),
            !opens_much_sooner(other.fitness, one.fitness),
            !one.fitness.schema_unchecked || other.fitness.schema_unchecked,
            one.priority >= other.priority,
            weight_of_defects(one) <= weight_of_defects(other),
            !leads_by(other, one, clear_lead_bytes),
            one.replayed >= other.replayed, // a long query may hold WAL replay back
            one.id <= other.id};
}

} // namespace

bool goes_before(const Successor &one, const Successor &other) { return merits(one, other) > merits(other, one); }

const Successor *first_of(const std::vector<Successor> &successors) {
    const Successor *first = nullptr;
    for (const Successor &successor : successors)
        if (first == nullptr || goes_before(successor, *first))
            first = &successor;
    return first;
}

bool is_worth_waiting_for(const Successor &one, const Successor &other) {
    const bool other_may_hide_defects = other.fitness.schema_unchecked && !one.fitness.schema_unchecked;
    const bool is_sounder = lost_slots(one) < lost_slots(other) || other_may_hide_defects ||
                            weight_of_defects(one) < weight_of_defects(other);
    return one.fitness.can_be_promoted() && is_sounder && goes_before(one, other);
}

} // namespace pg_ha
