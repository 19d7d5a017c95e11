// SPDX-License-Identifier: PostgreSQL
//
// The subcommands that call one SQL function on the primary: switchover, pause, resume, fence, unfence and remove.
#include "connection_option.hpp"
#include "operator.hpp"

namespace pg_ha::cli {

namespace {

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

// For a subcommand whose operand is the name of a member.
Action prepare_for_member(CommandLine &line, OrderOptions &order, const std::string &description, const char *usage) {
    line.operand("name", order.name);
    const std::string conninfo = parse_order(line, description, usage);
    if (order.name.empty())
        line.misuse("no member was named");
    return with_members(run_order, order, conninfo);
}

} // namespace

Action switchover_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::switchover;
    std::string operand;
    line.operand("member", operand);
    line.option("to", "NAME", order.name, "switch over to this member");
    order.switchover.declare(line);
    line.flag("dry-run", order.dry_run, "only show the target, any reason for refusal and the effect on clients");
    line.flag("json", order.json, "with --dry-run: print one JSON object");
    const std::string description =
        "pg_hactl switchover makes a standby the primary, without data loss. By default it chooses\n"
        "the standby with the highest priority and the most replayed WAL. The old primary\n"
        "disconnects its clients and becomes a standby; pg_ha_router moves its sessions to the new\n"
        "one. The command waits until the new primary accepts writes.";
    const std::string conninfo = parse_order(line, description, " [[--to] NAME] [--dry-run [--json]] [OPTION]...");
    if (line.given("to") && line.given("member"))
        line.misuse("name only one member");
    order.name += operand;
    if ((line.given("to") || line.given("member")) && order.name.empty())
        line.misuse("the name of the member is empty");
    if (order.json && !order.dry_run)
        line.misuse("--json needs --dry-run");
    return with_members(run_order, order, conninfo);
}

Action pause_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::pause;
    const std::string description =
        "pg_hactl pause disables automatic failover until you run \"pg_hactl resume\". The primary\n"
        "keeps running.";
    return with_members(run_order, order, parse_order(line, description, ""));
}

Action resume_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::resume;
    const std::string description = "pg_hactl resume enables automatic failover again after \"pg_hactl pause\".";
    return with_members(run_order, order, parse_order(line, description, ""));
}

Action fence_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::fence;
    line.option("reason", "TEXT", order.reason, "a note that the status shows with the fenced member");
    const std::string description =
        "pg_hactl fence takes a standby out of service until you run \"pg_hactl unfence\", even if it\n"
        "restarts. A fenced standby serves only superusers and members of pg_monitor, is not a\n"
        "synchronous standby and is never promoted. It keeps its data and its vote.";
    return prepare_for_member(line, order, description, " NAME [--reason TEXT]");
}

Action unfence_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::unfence;
    const std::string description = "pg_hactl unfence returns a standby to service after \"pg_hactl fence\".";
    return prepare_for_member(line, order, description, " NAME");
}

Action remove_command(CommandLine &line) {
    OrderOptions order;
    order.order = Order::remove;
    const std::string description =
        "pg_hactl remove removes a permanently lost member from the cluster. It refuses a member\n"
        "that is still reachable, so stop that member first.";
    return prepare_for_member(line, order, description, " NAME");
}

} // namespace pg_ha::cli
