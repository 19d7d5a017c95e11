// SPDX-License-Identifier: PostgreSQL
#include "unusable_primary.hpp"

#include "planted.hpp"
#include "quorum.hpp"
#include "service.hpp"

namespace pg_ha {

bool must_resign(const Fitness &own, const Configuration &configuration, const MemberTable &table,
                 const std::function<bool(NodeId)> &answers) {
    if (!own.has(Defect::logins_fail) || planted(Bug::unusable_primary_stays))
        return false;
    // In asynchronous mode, the commits that only the primary has would be lost.
    if (configuration.paused || !configuration.synchronous)
        return false;
    std::set<NodeId> voters;
    bool has_successor = false;
    for (const Member &member : configuration.members) {
        if (!member.voter || !answers(member.id))
            continue;
        const MemberReport &report = table.find(member.id)->report;
        const bool is_server = member.kind == MemberKind::data;
        if (is_server && !report.local.position_known)
            continue;
        voters.insert(member.id);
        if (is_server && configuration.may_lead(member) && may_replace(verdict_in(report), Service::none))
            has_successor = true;
    }
    return has_successor && wins_election(configuration, voters);
}

} // namespace pg_ha
