// SPDX-License-Identifier: PostgreSQL
//
// Decides when the primary removes a member that has been unreachable for pg_ha.removal_timeout. It only chooses the
// moment: the core removes the member as it does for an operator, with all its checks. No clock is read here.
//
// Must never shrink the cluster by a voter that has no replacement, nor count time in which this node could not have
// heard the member.
#pragma once

#include "core/status.hpp"

#include <functional>
#include <set>

namespace pg_ha {

struct RemovalPlan {
    struct Notice {
        const char *code; // of the event
        std::string text;
    };

    // The member to remove now.
    NodeId remove = NodeId::none;

    // For each lost member, what will happen to it, as a phrase without a subject.
    std::map<NodeId, std::string> outlook;

    std::vector<Notice> events;
};

class LostMembers {
public:
    // Why the core would refuse to remove a member. Empty: it would not.
    using CoreObstacle = std::function<std::string(NodeId)>;

    // To be called with each new status. A timeout of zero disables removals.
    RemovalPlan plan(const Status &status, Duration timeout, Instant now, const CoreObstacle &core_obstacle);

private:
    struct Absence {
        Instant since;
        std::set<std::string> reported{}; // each reason for waiting makes one event
    };

    void update(const Status &status, bool counts_time, Instant now, RemovalPlan &plan);

    // All of this holds for one term, so a new primary starts every timer again.
    Term term_ = Term::none;
    std::map<NodeId, Absence> absences_;

    // The voters before any was lost. Each one that goes needs a replacement.
    std::vector<Member> baseline_;

    // The last plan has asked the core to remove this member.
    std::optional<Member> requested_;

    // When the lease of the last status ended.
    Instant lease_until_ = long_ago;
};

} // namespace pg_ha
