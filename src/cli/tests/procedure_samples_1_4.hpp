// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.4 has encoded in test/releases/1.4/restore and upgrade: each record that it extended.
// They must stay as they are.
#pragma once

#include "procedure_samples_1_3.hpp"

namespace pg_ha::cli::samples {

inline UpgradePlan plan_without_backup() {
    UpgradePlan plan = upgrade_plan();
    plan.has_backup = false;
    return plan;
}

inline UpgradeLoss upgrade_loss() { return {"a subscription", "Advance it to ", ", and enable it.", 3, true, "0/60"}; }

// Calls visit(file, record).
void for_each_procedure_record_of_1_4(auto visit) {
    StepRequest claim = request();
    claim.kind = MemberStep::claim;
    UpgradeMemberJournal member;
    member.plan = plan_without_backup();
    member.member = "db2";
    member.phase = UpgradePhase::prepared;
    member.losses = {upgrade_loss()};
    visit("restore/request", claim);
    visit("upgrade/member", member);
    visit("upgrade/journal", UpgradeJournal{UpgradeStage::admitting, {"a changed view"}});
    visit("upgrade/request", UpgradeRequest{UpgradeStep::install, "db2", "db1", plan_without_backup()});
    visit("upgrade/reply", UpgradeReply{.schema_changes = {"a changed view"}, .losses = {upgrade_loss()}});
}

} // namespace pg_ha::cli::samples
