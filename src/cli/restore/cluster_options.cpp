// SPDX-License-Identifier: PostgreSQL
#include "cluster_options.hpp"

#include "remote_steps.hpp"

namespace pg_ha::cli {

void ClusterRestoreOptions::declare(CommandLine &line) {
    declare_member_command(line, command);
    line.option("confirm", "NAME", confirmation, "with --cluster: the cluster's name, instead of the prompt");
    line.option("without", "NAME", without, "with --cluster: leave out this lost member; can be repeated");
    line.flag("dry-run", dry_run, "with --cluster: only check the time and the members");
    line.flag("all-hosts-lost", all_hosts_lost, "with --cluster: restore the first server of a new cluster here");
}

void ClusterRestoreOptions::check(const CommandLine &line, bool is_cluster) const {
    if (!is_cluster &&
        (line.given("command") || line.given("confirm") || !without.empty() || dry_run || all_hosts_lost))
        line.misuse("--command, --confirm, --without, --dry-run and --all-hosts-lost need --cluster");
    if (all_hosts_lost && (line.given("command") || !without.empty()))
        line.misuse("--all-hosts-lost cannot be combined with --command or --without");
    check_member_command(line, command);
}

} // namespace pg_ha::cli
