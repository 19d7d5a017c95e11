// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.6 has encoded in test/releases/1.6/restore and upgrade: each record, with each of its keys.
// They must stay as they are.
#pragma once

#include "procedure_samples_1_4.hpp"

namespace pg_ha::cli::samples {

// Each of these calls visit(file, record).
void for_each_restore_record_of_1_6(auto visit) {
    RestoreJournal journal = restore_journal();
    journal.source_id = "attached";
    journal.overrides = "-c work_mem=8MB";
    journal.backup = "20261227-135000F";
    journal.lacks_last_wal = journal.is_serving = true;
    journal.next_transaction = 0x1000002f1;
    journal.last_commit = 1798379700000000;
    StepRequest step = request();
    step.kind = MemberStep::claim;
    step.tablespaces = {"16400"};
    StepReply answer = reply();
    answer.archive_problem = "the repository is full";
    visit("restore/member", member_journal());
    visit("restore/journal", journal);
    visit("restore/request", step);
    visit("restore/reply", answer);
}

void for_each_upgrade_record_of_1_6(auto visit) {
    const std::string change = R"(database "shop" uses collation "de-x-icu" in version 153.120, )"
                               "and the new installation has version 153.128";
    visit("upgrade/member", UpgradeMemberJournal{.plan = plan_without_backup(),
                                                 .member = "db2",
                                                 .phase = UpgradePhase::rolled_back,
                                                 .old_bindir = "/opt/15/bin",
                                                 .new_bindir = "/opt/17/bin",
                                                 .old_directory = "/data/caf\xe9",
                                                 .outer = {{"16400", "/space"}, {"pg_wal", "/wal"}},
                                                 .has_admitted = true,
                                                 .has_restored = true,
                                                 .is_discarding = true,
                                                 .losses = {upgrade_loss()}});
    visit("upgrade/journal", UpgradeJournal{UpgradeStage::done, {"a changed view"}});
    visit("upgrade/request", UpgradeRequest{UpgradeStep::discard, "db2", "db1", plan_without_backup()});
    visit("upgrade/reply", UpgradeReply{.new_collations = {change}});
    visit("upgrade/full_reply", UpgradeReply{.notes = {"a note"},
                                             .rehearsal_seconds = 2.5,
                                             .schema_changes = {"a changed view"},
                                             .losses = {upgrade_loss()},
                                             .obstacles = {{"an extension is missing", "Install it."}},
                                             .new_collations = {change},
                                             .kept_data = {"/data.upgrade_15"},
                                             .has_admitted = true,
                                             .is_unfinished = true});
}

} // namespace pg_ha::cli::samples
