// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl drill: the failover that everybody should practise.  A client writes while the primary is handed over, or killed,
// and then handed back; the report says for how long it could not write, which errors it got, and that every server has what it was told of.
//
// Must never begin on a cluster that is not healthy.
#include "cli/host/account.hpp"
#include "cli/output/table.hpp"
#include "client/wait.hpp"
#include "core/address_text.hpp"
#include "command_lock.hpp"
#include "connection_option.hpp"
#include "drill_client.hpp"
#include "client/failure.hpp"
#include "logical_slots.hpp"
#include "net/addresses.hpp"
#include "operator.hpp"
#include "os/process.hpp"
#include "rolling.hpp"
#include "client/session.hpp"
#include "status.hpp"

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <unistd.h>
#include <utility>

namespace pg_ha::cli {

namespace {

struct DrillOptions {
    Conninfo conninfo; // of all servers, or of the local one
    std::string kill;  // for the shell, with {host}, {port} and {name} of the primary; empty: hand over

    // The connection options that lead the client to a router. Empty: the client connects to the servers.
    Conninfo router;

    SwitchoverOptions switchover{};
};

constexpr const char *table = "public.pg_ha_drill";
constexpr auto step_patience = std::chrono::seconds(120);
constexpr unsigned rows_between = 100; // written before, between and after the switchovers

void wait_until(const std::string &what, const std::function<bool()> &true_now) {
    if (!poll_until(step_patience, true_now))
        throw Failure("timed out waiting until " + what, "Run \"pg_hactl doctor\" on that host to find the cause.");
}

std::string obstacle_now(Cluster &cluster) {
    try {
        return obstacle_in(look(cluster));
    } catch (const Failure &failure) {
        return failure.what(); // a server restarts as a standby
    }
}

// `is_expected`: the drill itself has just disturbed the cluster, so the obstacles are not printed.
void wait_until_healthy(Cluster &cluster, bool is_expected) {
    std::string obstacle;
    const bool healthy = poll_until(step_patience, [&] {
        const std::string before = std::exchange(obstacle, obstacle_now(cluster));
        if (!is_expected && !obstacle.empty() && obstacle != before)
            std::cout << "waiting: " << obstacle << std::endl;
        return obstacle.empty();
    });
    if (!healthy)
        throw Failure("timed out waiting until the cluster is healthy again: " + obstacle, "Run \"pg_hactl doctor\" to find the cause.");
}

void write_some(const DrillClient &client) {
    const std::uint64_t before = client.acknowledged();
    wait_until("the client's rows are written", [&] { return client.acknowledged() >= before + rows_between; });
}

std::uint64_t term_now(Cluster &cluster) {
    try {
        return std::strtoull(look(cluster).cluster.text(0, "term").c_str(), nullptr, 10);
    } catch (const Failure &) {
        return 0;
    }
}

void kill_primary(Cluster &cluster, const DrillOptions &options) {
    const View view = look(cluster);
    const std::uint64_t term = term_now(cluster);
    for (std::size_t row = 0; row < view.members.rows(); row++)
        if (view.members.is_true(row, "is_primary")) {
            const std::string command = fill_in(options.kill, view.members.text(row, "name"), view.members.text(row, "postgres_host"),
                                                view.members.text(row, "postgres_port"));
            std::cout << "killing " << view.members.text(row, "name") << ": " << command << std::endl;
            const os::Ran ran = run_as_caller(command, step_patience);
            if (ran.status != 0)
                throw Failure("the command failed: " + os::last_lines(ran.output), "Check whether that server is still running.");
        }
    wait_until("a new primary is elected", [&] { return term_now(cluster) > term; });
    std::cout << look(cluster).cluster.text(0, "primary_name") << " is the primary" << std::endl;
}

// `take_away`: the primary, in whatever way.
void interrupt(Cluster &cluster, CommandLock &lock, DrillClient &client, const std::function<void()> &take_away) {
    write_some(client);
    lock.hold();
    wait_until_healthy(cluster, false); // a server that has just died is known by now
    client.longest_pause();
    take_away();
    write_some(client);
    std::cout << "  the client could not write for " << format_seconds(client.longest_pause(), 2) << std::endl;
    wait_until_healthy(cluster, true);
}

// Throws nothing away that the report needs: the number of rows that are missing anywhere.
std::uint64_t compare(Cluster &cluster, const Conninfo &writer, const DrillClient &client) {
    std::uint64_t missing = 0;
    const Answer members = look(cluster).members;
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.text(row, "kind") == "witness")
            continue;
        Conninfo conninfo = writer;
        conninfo.set_server(members.text(row, "postgres_host"), members.text(row, "postgres_port"));
        Session session(conninfo);
        std::uint64_t here = 0;
        // A standby replays what it has received.
        (void)poll_until(std::chrono::seconds(30), [&] { return (here = client.missing_on(session)) == 0; });
        std::cout << members.text(row, "name") << ": " << here << " of " << client.acknowledged() << " acknowledged rows are missing" << std::endl;
        missing += here;
    }
    return missing;
}

// `address` is HOST[:PORT], or a connection string.
Conninfo router_options(const std::string &address, CommandLine &line) {
    constexpr std::uint16_t default_port = 6432;
    Conninfo router;
    if (address.find('=') != std::string::npos || address.find("://") != std::string::npos)
        router = Conninfo(address);
    else if (const auto endpoints = parse_peers(address, default_port); endpoints && endpoints->size() == 1)
        router.set_server(endpoints->front().host, std::to_string(endpoints->front().port));
    if (router.get("host").empty())
        line.misuse("--router needs HOST[:PORT], or a connection string with a host");
    router.set_default("port", std::to_string(default_port));
    return router;
}

// The login of `writer` at the router.  A wrong address is found here, and not by a client that never writes.
Conninfo through_router(Conninfo writer, const Conninfo &router, const std::string &cluster_id) {
    writer.set_server(router.get("host"), router.get("port"));
    if (router.get("sslmode") == "disable" || !router.get("require_auth").empty()) // such a login cannot bind the channel
        writer.remove("channel_binding");
    const Conninfo routed(writer.text() + " " + router.text());
    try {
        Session session(routed);
        if (session.value("SELECT cluster_id FROM " + session.required_schema() + "ha_cluster") != cluster_id)
            throw Failure(session.server() + " leads to another cluster");
        if (session.value("SHOW transaction_read_only") == "on")
            throw Failure(session.server() + " does not accept writes");
    } catch (const Failure &failure) {
        std::string hint = "Nothing has been done. Name the router's write port. For a router without TLS, use --router \"host=HOST port=PORT sslmode=disable\".";
        if (routed.get("require_auth") == "!password")
            hint += " A router without a key asks for the password in clear text. To allow that, add require_auth=password there.";
        throw Failure(std::string("cannot run the drill through the router: ") + failure.what(), hint);
    }
    return routed;
}

class Table {
public:
    Table(Cluster &cluster, const std::string &writer) : cluster_(cluster) {
        Connection primary = cluster_.primary();
        cluster_.call(primary, "drill_table", {writer});
    }
    ~Table() {
        try {
            Connection primary = cluster_.primary();
            cluster_.call(primary, "drill_table", {std::nullopt});
        } catch (const std::exception &error) {
            std::cerr << "WARNING:  table " << table << " stays: " << error.what() << "\n";
        } catch (const os::Stopped &) {
            std::cerr << "WARNING:  table " << table << " was not dropped: interrupted\n";
        }
    }
    Table(const Table &) = delete;
    Table &operator=(const Table &) = delete;

private:
    Cluster &cluster_;
};

int run_drill(const DrillOptions &options) {
    Cluster cluster(options.conninfo);
    const View before = look(cluster);
    if (const std::string obstacle = obstacle_in(before); !obstacle.empty())
        throw Failure("cannot run the drill: " + obstacle, "Nothing has been done. Run \"pg_hactl doctor\" to see how to fix it.");
    CommandLock lock("drill", cluster);
    lock.hold({});
    if (!options.switchover.accepts_slot_loss)
        require_slot_copies(cluster, "Nothing has been done. To give them up, add --accept-slot-loss.");
    std::cout << format_status(before, judge(before)) << std::endl;
    const std::string first = before.cluster.text(0, "primary_name");
    Conninfo writer = cluster.client_conninfo();
    writer.set("target_session_attrs", "primary");
    const bool routed = !options.router.text().empty();
    const Conninfo clients_login = routed ? through_router(writer, options.router, before.cluster.text(0, "cluster_id")) : writer;
    if (routed)
        std::cout << "the client connects through the router at " << host_and_port(clients_login.get("host"), clients_login.get("port")) << std::endl;
    const Table made(cluster, Session(writer).value("SELECT current_user"));
    DrillClient client(clients_login, table);
    const auto hand_over_to = [&](const std::string &name) { return [&cluster, &options, name] { switch_over(cluster, name, options.switchover); }; };
    if (options.kill.empty())
        interrupt(cluster, lock, client, hand_over_to(""));
    else
        interrupt(cluster, lock, client, [&] { kill_primary(cluster, options); });
    interrupt(cluster, lock, client, hand_over_to(first));
    client.stop();
    if (client.errors().empty())
        std::cout << "the client got no error" << std::endl;
    for (const auto &[text, count] : client.errors())
        std::cout << "the client got " << count << (count == 1 ? " time: " : " times: ") << text << std::endl;
    const std::uint64_t missing = compare(cluster, writer, client);
    std::cout << (missing == 0 ? "passed: nothing was lost" : "FAILED: acknowledged rows are missing") << std::endl;
    return missing == 0 ? exit_done : exit_failed;
}

} // namespace

Action drill_command(CommandLine &line) {
    DrillOptions drill;
    std::string conninfo, router;
    line.option("dbname,d", "CONNINFO", conninfo, "all servers, e.g. \"host=db1,db2,db3 user=alice\" (default: libpq's environment variables)");
    line.option("kill", "COMMAND", drill.kill, "kill the primary with this shell command instead of switching over; {host}, {port} and {name} are replaced");
    line.option("router", "ADDRESS", router, "connect the test client through this pg_ha_router: HOST[:PORT] (default port: 6432), or a connection string");
    drill.switchover.declare(line);
    line.parse({
        .description = "pg_hactl drill tests a failover. It switches over to another server and back while a test\n"
                       "client writes to a table of its own. It then reports the write downtime, the errors that\n"
                       "the client received, and whether every server has every acknowledged row. Clients of the\n"
                       "primary are disconnected twice, unless a router moves their sessions.\n" +
                       std::string(privileges_help),
        .usage = {"[-d CONNINFO] [--router ADDRESS] >report",
                  "[-d CONNINFO] --kill 'ssh {host} systemctl kill -s KILL postgresql@15-main' >report"},
        .exit_status = "0 passed, 1 refused or failed, 2 no primary, 3 no server reachable,\n"
                       "4 invalid command line.",
    });
    if (line.given("router"))
        drill.router = router_options(router, line);
    return with_members(run_drill, drill, conninfo);
}

} // namespace pg_ha::cli
