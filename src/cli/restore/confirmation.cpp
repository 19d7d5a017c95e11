// SPDX-License-Identifier: PostgreSQL
#include "confirmation.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/prompt.hpp"
#include "cli/output/table.hpp"

#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

std::string describe_goal(const RestorePlan &plan) {
    const WallTime now = current_instant();
    return (plan.time == end_of_time ? "the end of timeline " + std::to_string(plan.lineage.timeline)
                                     : describe_instant(plan.time.value_or(now), now)) +
           ",\nfrom backup " + plan.backup.label + " (" + format_bytes(plan.backup.database_bytes) + ")";
}

void require_confirmation(const ClusterRestoreOptions &options, const std::string &cluster_name) {
    std::string answer = options.confirmation;
    if (answer.empty()) {
        if (::isatty(STDIN_FILENO) == 0)
            throw Failure("this command needs confirmation, and there is no terminal",
                          "Add the cluster's name: --confirm " + shell_argument(cluster_name) + ".");
        std::cout << "To continue, type the cluster's name (" << cluster_name << "): " << std::flush;
        answer = answer_of_user();
    }
    if (answer != cluster_name)
        throw Failure("the cluster's name is \"" + cluster_name + "\", not \"" + answer + "\"");
}

} // namespace pg_ha::cli
