// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.6 has encoded in test/releases/1.6/upgrade: each record that it extended. They must stay as
// they are.
#pragma once

#include "procedure_samples_1_3.hpp"

namespace pg_ha::cli::samples {

// Calls visit(file, record).
void for_each_procedure_record_of_1_6(auto visit) {
    const std::string change = R"(database "shop" uses collation "de-x-icu" in version 153.120, )"
                               "and the new installation has version 153.128";
    visit("upgrade/reply", UpgradeReply{.new_collations = {change}});
}

} // namespace pg_ha::cli::samples
