// SPDX-License-Identifier: PostgreSQL
#include "unusable_primary.hpp"

#include "quorum.hpp"

namespace pg_ha {

bool others_can_replace(const Configuration &configuration, const std::map<NodeId, Fitness> &reachable) {
    // In asynchronous mode, the commits that only the primary has would be lost.
    if (configuration.paused || !configuration.synchronous)
        return false;
    std::set<NodeId> voters;
    bool has_successor = false;
    for (const auto &[id, fitness] : reachable) {
        const Member &member = *configuration.find(id);
        voters.insert(id);
        has_successor = has_successor || (member.kind == MemberKind::data && configuration.may_lead(member) &&
                                          fitness.can_be_promoted());
    }
    return has_successor && wins_election(configuration, voters);
}

} // namespace pg_ha
