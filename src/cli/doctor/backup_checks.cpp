// SPDX-License-Identifier: PostgreSQL
#include "backup_checks.hpp"

#include "cli/backup/other_archiver.hpp"
#include "cli/backup/probe.hpp"

namespace pg_ha::cli {

namespace {

void check_members_reach(Which which, Session &local, const Answer &members, Report &report) {
    const std::string id = local.is_superuser() ? repository_id_of(local, which) : "";
    if (id.empty())
        return;
    if (which == Which::first)
        report.look("repository", "each reachable member has pgBackRest and reads the backup repository");
    const char *lead =
        which == Which::first ? "cannot archive WAL or take backups: " : "cannot use the second repository: ";
    Cluster cluster(local.conninfo());
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.text(row, "kind") != "data" || members.text(row, "liveness") != "alive")
            continue;
        const Address member = address_of(members, row);
        try {
            if (const std::string problem = archiving_problem(cluster, member, id, false); !problem.empty())
                report.find("repository", member.name, lead + problem,
                            "Install pgBackRest there, and give it access to the repository; see docs/backups.md.");
        } catch (const Failure &failure) {
            report.find("repository", member.name, std::string("was not tested: ") + failure.what(),
                        failure.hint().empty() ? "Run pg_hactl doctor on that host." : failure.hint());
        }
    }
}

} // namespace

void check_backup_repository(Session &local, const Answer &members, Report &report) {
    for (const Which which : both_repositories)
        check_members_reach(which, local, members, report);
}

void check_other_archiver(const ServerFacts &local, Report &report) {
    Settings settings = local.settings;
    if (settings["archive_mode"] != "on" ||
        (is_our_command(settings["archive_command"]) && settings["archive_library"].empty()))
        return;
    report.omit("archive", "the archive_command of standbys on other hosts");
    if (local.primary || !may_lead(local) || ignores_check(local, "cannot_archive"))
        return;
    const std::optional<std::string> problem = test_other_archiver(settings["archive_command"]);
    if (!problem)
        report.omit("archive", local.name);
    else if (!problem->empty())
        report.find("archive", local.name, "as the primary, it could not archive WAL: " + *problem,
                    "Give this host pgBackRest's configuration and storage, as the primary has them.");
}

} // namespace pg_ha::cli
