// SPDX-License-Identifier: PostgreSQL
#include "removal.hpp"

extern "C" {
#include "postgres.h"

#include "utils/guc.h"
}

#include <climits>

namespace pg_ha {

namespace {

int removal_timeout_s = 0;

} // namespace

void define_removal_timeout() {
    DefineCustomIntVariable("pg_ha.removal_timeout",
                            "Sets how long a member may be unreachable before the primary removes it.",
                            "A voter is removed only when a replacement has caught up. 0 disables these removals. "
                            "The primary's value applies.",
                            &removal_timeout_s, 0, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
}

std::vector<RemovalPlan::Notice> remove_lost_members(Driver &driver, Status &status, Instant now) {
    static LostMembers lost_members;
    RemovalPlan plan = lost_members.plan(status, std::chrono::seconds(removal_timeout_s), now, [&](NodeId member) {
        return driver.node().obstacle(RemoveMember{member}, now);
    });
    if (plan.remove != NodeId::none)
        driver.obey(RemoveMember{plan.remove}); // the next plan shows a refusal
    for (MemberStatus &row : status.members) {
        const auto outlook = plan.outlook.find(row.member.id);
        if (outlook == plan.outlook.end())
            continue;
        std::string &reason = row.report.reason;
        reason.insert(0, outlook->second + (reason.empty() ? "" : "; last known: "));
        row.reason_codes += row.reason_codes.empty() ? "removal_planned" : ",removal_planned";
    }
    return std::move(plan.events);
}

} // namespace pg_ha
