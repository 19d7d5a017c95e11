// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.5 has encoded in test/releases/1.5/restore and upgrade: each record that it extended.
// They must stay as they are.
#pragma once

#include "procedure_samples_1_3.hpp"

namespace pg_ha::cli::samples {

// Calls visit(file, record).
void for_each_procedure_record_of_1_5(auto visit) {
    RestoreJournal journal = restore_journal();
    journal.last_commit = 1798379700000000;
    visit("restore/journal", journal);
    visit("upgrade/request", UpgradeRequest{UpgradeStep::check, "db2", "db1", upgrade_plan()});
    visit("upgrade/reply", UpgradeReply{.obstacles = {{"an extension is missing", "Install it."}}});
}

} // namespace pg_ha::cli::samples
