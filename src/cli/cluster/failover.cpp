// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl failover: makes a standby the primary where the members cannot elect one. It shows what may be lost, and
// must never accept that loss unless the user has, by an option or at a prompt.
#include "cli/output/consent.hpp"
#include "cluster.hpp"
#include "connection_option.hpp"
#include "status.hpp"
#include "unlogged_tables.hpp"

#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

struct FailoverOptions {
    Conninfo conninfo;
    std::string to; // empty: the live standby with the most WAL
    bool accept_data_loss = false;
    bool dry_run = false;
};

// A forced failover loses the WAL that its standby lacks, so the position comes before the priority and the defects.
Address choose_standby(Cluster &cluster, const Verdicts &verdicts, const std::string &name) {
    Connection any = cluster.connect();
    Parameters defective;
    for (const DefectiveMember &member : defective_members(verdicts))
        defective.emplace_back(member.name);
    const Answer members = any.session.ask(
        "SELECT * FROM " + any.schema +
            "ha_members WHERE kind = 'data' ORDER BY liveness = 'alive' DESC, fenced, timeline DESC NULLS LAST,"
            " lsn DESC NULLS LAST, voter AND ('read_replica' = ANY (reason_codes)) IS NOT TRUE"
            " DESC NULLS LAST, priority DESC NULLS LAST, name = ANY ($1::text[]), is_self DESC, name",
        {text_array(defective)});
    for (std::size_t row = 0; row < members.rows(); row++)
        if (name.empty() || members.text(row, "name") == name)
            return address_of(members, row);
    if (name.empty())
        throw Failure(any.session.server() + " is not a member of a cluster");
    throw Failure("the cluster has no server named \"" + name + "\"", "\"pg_hactl status\" lists the members.");
}

// As far as ha_members shows: the standby is a voter, reaches a majority, and sees neither a primary nor a voter with
// more WAL. The server checks again when it starts the election.
bool can_win_election(Connection &standby) {
    const std::string query =
        "WITH m AS (SELECT * FROM " + standby.schema +
        "ha_members) SELECT FROM m s WHERE s.is_self AND s.voter AND s.fenced IS NOT TRUE AND s.lsn IS NOT NULL"
        " AND (SELECT 2 * count(*) FILTER (WHERE v.is_self OR v.liveness = 'alive') > count(*) FROM m v WHERE v.voter)"
        " AND NOT EXISTS (SELECT FROM m o WHERE o.role IN ('promoting', 'primary') AND o.liveness <> 'unreachable')"
        " AND NOT EXISTS (SELECT FROM m o WHERE o.kind = 'data' AND o.voter AND o.liveness = 'alive'"
        " AND o.fenced IS NOT TRUE AND (o.timeline, o.lsn) > (s.timeline, s.lsn))";
    return standby.session.ask(query).rows() == 1;
}

void print_loss(const std::string &name, const Answer &check) {
    std::cout << "A forced failover makes " << name << " the primary and the only voter.\n";
    if (const auto missing = check.get(0, "missing_voters"))
        std::cout << "  unreachable voters: " << *missing << "\n";
    std::cout << "  possible data loss: " << check.text(0, "data_loss") << "\n"
              << "Power off the old primary first. If it still runs, the cluster has two primaries." << std::endl;
}

void confirm(const std::string &name) {
    if (::isatty(STDIN_FILENO) == 0)
        throw Failure("a forced failover can lose data",
                      "Nothing has been changed. To accept the loss, run the same command with --accept-data-loss.");
    std::cout << "To accept the loss, type the name of the new primary (" << name << "): " << std::flush;
    if (answer_of_user() != name)
        throw Failure("the failover was not confirmed", "Nothing has been changed.");
}

int run_failover(const FailoverOptions &options) {
    Cluster cluster(options.conninfo);
    const View view = look(cluster);
    if (judge(view).status != exit_no_primary)
        throw Failure(view.cluster.text(0, "primary_name") + " is the primary, so no failover is needed",
                      "\"pg_hactl switchover\" moves the primary role without losing data.");
    const Address address = choose_standby(cluster, view.verdicts, options.to);
    Connection standby = cluster.connect(address);
    const Answer check = cluster.call(standby, "failover_check");
    const std::optional<std::string> obstacle = check.get(0, "obstacle");
    if (obstacle && standby.session.value("SELECT pg_catalog.pg_is_in_recovery()") == "f")
        throw Failure(address.name + " is a primary that cannot acknowledge commits, and only a standby can be forced",
                      "Nothing has been changed. If the other voters are permanently lost, power them off. Then "
                      "restart PostgreSQL on " +
                          address.name + ", wait a few seconds, and run this command again.");
    if (obstacle && !view.cluster.is_true(0, "paused"))
        throw Failure("cannot force a failover to " + address.name + ": " + *obstacle,
                      "Nothing has been changed. \"pg_hactl status\" shows the state of each member.");
    if (obstacle && !can_win_election(standby))
        throw Failure(address.name + " cannot win an election, and refuses a forced failover: " + *obstacle,
                      "Nothing has been changed. \"pg_hactl status\" shows the state of each member. In maintenance "
                      "mode, --to can name the voter with the most WAL.");
    if (obstacle) // the columns do not show every obstacle
        std::cout << "Elections are paused. An ordinary election of " << address.name << " loses no data.\n"
                  << "  " << address.name << " reports: " << *obstacle << "\n";
    else
        print_loss(address.name, check);
    if (options.dry_run) {
        Connection named = cluster.connect();
        warn_of_unlogged_tables(named.session);
        std::cout << "Nothing has been changed.\n";
        return exit_done;
    }
    if (!obstacle && !options.accept_data_loss)
        confirm(address.name);
    Connection again = cluster.connect(address); // the user may have taken longer than idle_session_timeout
    std::cout << cluster.call(again, "failover", {obstacle ? "false" : "true"}).text(0, "result") << "\n";
    return exit_done;
}

} // namespace

Action failover_command(CommandLine &line) {
    FailoverOptions failover;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("to", "NAME", failover.to, "promote this member (default: the standby with the most WAL)");
    line.flag("accept-data-loss", failover.accept_data_loss, "accept the possible data loss without a prompt");
    line.flag("dry-run", failover.dry_run, "only show the new primary and the possible data loss");
    line.parse({
        .description =
            std::string("pg_hactl failover forces a failover when too many members are permanently lost to elect a\n"
                        "primary. It shows the possible data loss and asks for confirmation. Power off the old\n"
                        "primary first. In maintenance mode it starts an ordinary election if one can be won.\n") +
            privileges_help,
        .usage = {"[-d CONNINFO] [--to NAME] [--accept-data-loss] [--dry-run]"},
        .exit_status = "0 success, 1 refused, failed or not confirmed, 3 no server reachable,\n"
                       "4 invalid command line.",
    });
    if (line.given("to") && failover.to.empty())
        line.misuse("the name of the member is empty");
    return with_members(run_failover, failover, conninfo);
}

} // namespace pg_ha::cli
