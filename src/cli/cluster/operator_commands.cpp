// SPDX-License-Identifier: PostgreSQL
//
// The subcommands that call one SQL function on the primary: switchover, pause, resume, fence, unfence and remove.
#include "connection_option.hpp"
#include "followers.hpp"
#include "operator.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct Order {
    const char *operation = "";
    Parameters arguments{};
    Conninfo conninfo{};
};

int run_order(const Order &order) {
    Cluster cluster(order.conninfo);
    Connection primary = cluster.primary();
    std::cout << cluster.call(primary, order.operation, order.arguments).text(0, "result") << "\n";
    return exit_done;
}

// With one member less, a failover may no longer be possible.
int take_out(const Order &order) {
    Cluster cluster(order.conninfo);
    Connection primary = cluster.primary();
    std::cout << cluster.call(primary, order.operation, order.arguments).text(0, "result") << "\n";
    const auto after =
        primary.session.try_ask("SELECT failover_possible, failover_reason FROM " + primary.schema + "ha_cluster");
    if (after && !after->is_true(0, "failover_possible"))
        std::cerr << "WARNING:  a failover is not possible: " << after->text(0, "failover_reason") << "\n";
    return exit_done;
}

// All members have the same secret.
// Each follower has its own list of the others.
void forget_follower(const SiteReport &site, const std::string &name, const Conninfo &here) {
    if (!std::ranges::contains(site.servers, name, &Follower::name) || name == site.asked)
        throw Failure("this site has no other follower named \"" + name + "\"", "\"pg_hactl status\" lists them.");
    const Credentials credentials = site_credentials(find_local_server(Session(here).value("SHOW data_directory")));
    request_of(*site.self(), credentials, RequestKind::remove_member, name);
    for (const Follower &each : site.servers)
        if (each.is_alive && each.name != site.asked)
            request_of(each, credentials, RequestKind::remove_member, name);
    std::cout << name << " is no longer a follower of this site\n";
}

int remove_member(const Order &order) {
    try {
        take_out(order);
    } catch (const IsFollower &follower) {
        forget_follower(follower.report, order.arguments.front().value_or(""), order.conninfo);
    }
    std::cout << "If its disk has left your control, run \"pg_hactl rotate\". Otherwise its secret and password still "
                 "give access to the cluster.\n";
    return exit_done;
}

struct SwitchoverCommand : SwitchoverOptions {
    Conninfo conninfo;
    std::string to; // empty: the best standby
    bool dry_run = false;
    bool json = false;
};

int run_switchover(const SwitchoverCommand &command) {
    Cluster cluster(command.conninfo);
    if (command.dry_run)
        foresee_switchover(cluster, command.to, command, command.json);
    else
        switch_over(cluster, command.to, command);
    return exit_done;
}

// Adds -d to the options, parses the command line and returns the value of -d.
std::string parse_order(CommandLine &line, const std::string &description, const std::string &usage) {
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = description + "\n" + privileges_help,
        .usage = {"[-d CONNINFO]" + usage},
        .exit_status = order_exit_status,
    });
    return conninfo;
}

// The same for a subcommand whose operand is the name of a member.
std::string parse_member(CommandLine &line, std::string &name, const std::string &description, const char *usage) {
    line.operand("name", name);
    std::string conninfo = parse_order(line, description, usage);
    if (name.empty())
        line.misuse("no member was named");
    return conninfo;
}

} // namespace

Action switchover_command(CommandLine &line) {
    SwitchoverCommand order;
    std::string operand;
    line.operand("member", operand);
    line.option("to", "NAME", order.to, "switch over to this member");
    order.declare(line);
    line.flag("dry-run", order.dry_run, "only show the target, any reason for refusal and the effect on clients");
    line.flag("json", order.json, "with --dry-run: print one JSON object");
    const std::string description =
        "pg_hactl switchover makes a standby the primary, without data loss. By default it chooses the\n"
        "best standby, for which fitness counts before priority; --dry-run names it. The old primary\n"
        "disconnects its clients and becomes a standby; pg_ha_router moves its sessions to the new one.\n"
        "The command waits until the new primary accepts writes.";
    const std::string conninfo = parse_order(line, description, " [[--to] NAME] [--dry-run [--json]] [OPTION]...");
    if (line.given("to") && line.given("member"))
        line.misuse("name only one member");
    order.to += operand;
    if ((line.given("to") || line.given("member")) && order.to.empty())
        line.misuse("the name of the member is empty");
    if (order.json && !order.dry_run)
        line.misuse("--json needs --dry-run");
    return with_members(run_switchover, order, conninfo);
}

Action pause_command(CommandLine &line) {
    const std::string description =
        "pg_hactl pause disables automatic failover until you run \"pg_hactl resume\". The primary\n"
        "keeps running.";
    return with_members(run_order, Order{"pause"}, parse_order(line, description, ""));
}

Action resume_command(CommandLine &line) {
    const std::string description = "pg_hactl resume enables automatic failover again after \"pg_hactl pause\".";
    return with_members(run_order, Order{"resume"}, parse_order(line, description, ""));
}

Action fence_command(CommandLine &line) {
    std::string name, reason;
    line.option("reason", "TEXT", reason, "a note that the status shows with the fenced member");
    const std::string description =
        "pg_hactl fence takes a standby out of service until you run \"pg_hactl unfence\", even if it\n"
        "restarts. A fenced standby serves only superusers and members of pg_monitor, is not a\n"
        "synchronous standby and is never promoted. It keeps its data and its vote.";
    const std::string conninfo = parse_member(line, name, description, " NAME [--reason TEXT]");
    return with_members(take_out, Order{"fence", {name, reason}}, conninfo);
}

Action unfence_command(CommandLine &line) {
    std::string name;
    const std::string description = "pg_hactl unfence returns a standby to service after \"pg_hactl fence\".";
    const std::string conninfo = parse_member(line, name, description, " NAME");
    return with_members(run_order, Order{"unfence", {name}}, conninfo);
}

Action remove_command(CommandLine &line) {
    std::string name;
    const std::string description =
        "pg_hactl remove removes a permanently lost member from the cluster. It refuses a member\n"
        "that is still reachable, so stop that member first.";
    const std::string conninfo = parse_member(line, name, description, " NAME");
    return with_members(remove_member, Order{"remove_member", {name}}, conninfo);
}

} // namespace pg_ha::cli
