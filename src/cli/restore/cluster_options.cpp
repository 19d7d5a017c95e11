// SPDX-License-Identifier: PostgreSQL
#include "cluster_options.hpp"

#include "cli/procedure/member_hosts.hpp"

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

} // namespace pg_ha::cli
