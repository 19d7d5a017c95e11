// SPDX-License-Identifier: PostgreSQL
#include "cluster_options.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/consent.hpp"
#include "cli/output/table.hpp"
#include "cli/procedure/member_hosts.hpp"

#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

void ClusterRestoreOptions::declare(CommandLine &line) {
    declare_member_command(line, command);
    line.option("confirm", "NAME", confirmation, "the cluster's name, instead of the prompt");
    line.option("without", "NAME", without, "leave out this lost member; can be repeated");
    line.flag("dry-run", dry_run, "only run the checks, and print the steps");
    line.flag("again", again, "repeat a restore that has finished");
    line.section("After the loss of all hosts");
    line.flag("all-hosts-lost", all_hosts_lost, "with --cluster: restore the first server of a new cluster here");
    source.declare(line);
}

void ClusterRestoreOptions::check(const CommandLine &line, bool is_cluster) const {
    if (!is_cluster &&
        (line.given("command") || line.given("confirm") || !without.empty() || dry_run || again || all_hosts_lost))
        line.misuse("--command, --confirm, --without, --dry-run, --again and --all-hosts-lost need --cluster");
    if (all_hosts_lost && (line.given("command") || !without.empty() || again))
        line.misuse("--all-hosts-lost cannot be combined with --command, --without or --again");
    if (const char *given = RepositoryArguments::any_given(line); given != nullptr && !all_hosts_lost)
        line.misuse(std::string("--") + given + " needs --cluster --all-hosts-lost");
    source.check(line);
    check_member_command(line, command);
}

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
