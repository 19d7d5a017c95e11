// SPDX-License-Identifier: PostgreSQL
#include "zone_votes.hpp"

#include "quorum.hpp"

#include <algorithm>
#include <tuple>

namespace pg_ha {

NodeId server_without_vote(const Configuration &current, const MembershipFacts &facts) {
    std::vector<const Member *> all;
    for (const Member &member : current.members) {
        if (facts.readers.contains(member.id) || facts.replaced.contains(member.id))
            continue;
        if (!facts.zones.contains(member.id))
            return NodeId::none;
        all.push_back(&member);
    }
    const auto witnesses = static_cast<std::size_t>(std::ranges::count(all, MemberKind::witness, &Member::kind));
    // The remaining servers must outnumber the witnesses, and meet min_sync_standbys.
    if (witnesses == 0 || all.size() - witnesses < std::max<std::size_t>(witnesses, facts.min_sync_standbys) + 2)
        return NodeId::none;

    // One vote less makes a difference only to a zone that has exactly half of the members.
    std::vector<const Member *> crowded, others;
    for (const Member *member : all) {
        const auto is_near = [&](const Member *each) { return facts.zones.at(each->id) == facts.zones.at(member->id); };
        (2 * std::ranges::count_if(all, is_near) == std::ssize(all) ? crowded : others).push_back(member);
    }
    // Without a server that may take over from that zone, a majority is of no use.
    if (std::ranges::none_of(others, [](const Member *m) { return m->kind == MemberKind::data && m->priority > 0; }))
        return NodeId::none;
    if (crowded.empty() || std::ranges::count(crowded, MemberKind::witness, &Member::kind) > 0)
        return NodeId::none;

    // Each step towards the loss of its vote keeps a server first in this order.
    const Member *spare = std::ranges::min(crowded, {}, [&](const Member *m) {
        return std::tuple(m->id == facts.self, m->voter, contains(current.sync.set, m->id), m->priority);
    });
    const auto can_be_counted_on = [&](const Member *m) {
        if (m == spare || (m->voter && !spare->voter))
            return true;
        return facts.caught_up.contains(m->id) && !facts.lost.contains(m->id);
    };
    return std::ranges::all_of(all, can_be_counted_on) ? spare->id : NodeId::none;
}

} // namespace pg_ha
