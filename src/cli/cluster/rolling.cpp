// SPDX-License-Identifier: PostgreSQL
#include "rolling.hpp"

#include "reason_codes.hpp"
#include "cli/host/account.hpp"
#include "client/failure.hpp"
#include "connection_option.hpp"
#include "operator.hpp"
#include "os/process.hpp"
#include "client/session.hpp"
#include "status.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <iostream>
#include <optional>
#include <set>
#include <vector>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;

constexpr const char *go_on = "Run the same command again afterwards: it goes on where it stopped.";

struct Server {
    std::string name, host, port;
    bool primary = false, voter = false;
    std::string started; // when
    std::string old;     // what it runs that a restart would renew; empty: nothing
    bool backs_up = false;
};

std::string old_parts(const Answer &answer) {
    const auto replaced = answer.get(0, "replaced");
    std::string text = !replaced           ? "a pg_ha before 1.1"
                       : replaced->empty() ? ""
                                           : *replaced + " replaced since its start";
    if (const std::string pending = answer.text(0, "pending"); !pending.empty())
        text += (text.empty() ? "" : "; ") + ("new value of " + pending);
    return text;
}

void ask_server(const RollingOptions &options, Server &server) {
    Conninfo conninfo = options.conninfo;
    conninfo.set_server(server.host, server.port);
    const Answer answer = Session(conninfo).ask("SELECT pg_catalog.pg_postmaster_start_time() AS started, "
                                                "pg_catalog.current_setting('pg_ha.replaced_files', true) AS replaced,"
                                                " (SELECT pg_catalog.string_agg(name, ', ' ORDER BY name) FROM "
                                                "pg_catalog.pg_settings WHERE pending_restart AND source <> 'override') AS pending,"
                                                " EXISTS (SELECT FROM pg_catalog.pg_stat_progress_basebackup) AS backs_up");
    server.started = answer.text(0, "started");
    server.old = old_parts(answer);
    server.backs_up = answer.is_true(0, "backs_up");
}

std::vector<Server> servers_in(const View &view, const RollingOptions &options) {
    std::vector<Server> servers;
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        if (view.members.text(row, "kind") == "witness")
            continue;
        servers.push_back({view.members.text(row, "name"), view.members.text(row, "postgres_host"),
                           view.members.text(row, "postgres_port"), view.members.is_true(row, "is_primary"), view.members.is_true(row, "voter"), "", "", false});
        ask_server(options, servers.back());
    }
    return servers;
}

// A base backup fails if its server is restarted or promoted.  True: there was one.
bool wait_for_backups(const RollingOptions &options) {
    const auto end = Clock::now() + std::chrono::seconds(options.patience);
    for (bool waited = false;; waited = true) {
        const std::vector<Server> servers = servers_in(look(options.conninfo), options);
        const auto found = std::find_if(servers.begin(), servers.end(), [](const Server &server) { return server.backs_up; });
        if (found == servers.end())
            return waited;
        if (Clock::now() >= end)
            throw Failure("a base backup of " + found->name + " is still being taken after " + std::to_string(options.patience) + " s", go_on);
        if (!waited)
            std::cout << "  waiting: a base backup of " << found->name << " is being taken" << std::endl;
        os::wait_a_second();
    }
}

// Waits until the cluster is whole and, if a server is named, until that one has been started anew.
View wait_until_whole(const RollingOptions &options, const Server *restarted = nullptr) {
    const auto end = Clock::now() + std::chrono::seconds(options.patience);
    for (std::string obstacle, said;; said = obstacle) {
        os::leave_if_stopped();
        try {
            const View view = look(options.conninfo);
            obstacle = obstacle_in(view);
            if (obstacle.empty() && restarted) {
                Server now = *restarted;
                ask_server(options, now);
                if (now.started == restarted->started)
                    obstacle = now.name + " has not been restarted";
            }
            if (obstacle.empty())
                return view;
        } catch (const Failure &failure) {
            obstacle = failure.what();
        }
        if (Clock::now() >= end)
            throw Failure((restarted ? restarted->name + " did not come back" : "the cluster is not whole") +
                              " within " + std::to_string(options.patience) + " s: " + obstacle,
                          std::string(restarted ? "The others go on. See that server's log, and start it. " : "\"pg_hactl doctor\" has hints. ") +
                              go_on);
        if (obstacle != said)
            std::cout << "  waiting: " << obstacle << std::endl;
        os::wait_a_second();
    }
}

void restart(const RollingOptions &options, const Server &server) {
    const auto begun = Clock::now();
    if (options.command.empty()) {
        std::cout << "restart " << server.name << " now, on host " << server.host << std::endl;
    } else {
        const std::string command = fill_in(options.command, server.name, server.host, server.port);
        std::cout << "restarting " << server.name << ": " << command << std::endl;
        const os::Ran ran = run_as_caller(command, std::chrono::seconds(options.patience));
        if (ran.status != 0)
            throw Failure("the command for " + server.name + " failed: " + os::last_lines(ran.output),
                          "The others go on. See that this server runs. " + std::string(go_on));
    }
    wait_until_whole(options, &server);
    char seconds[32];
    std::snprintf(seconds, sizeof seconds, "%.1f s", std::chrono::duration<double>(Clock::now() - begun).count());
    std::cout << "  " << server.name << " streams and counts again after " << seconds << std::endl;
}

bool is_due(const Server &server, const RollingOptions &options) { return options.all || !server.old.empty(); }

// The primary comes last.
std::optional<Server> next_of(const std::vector<Server> &servers, const RollingOptions &options,
                              const std::set<std::string> &done) {
    std::optional<Server> next;
    for (const Server &server : servers) {
        if (done.contains(server.name) && !server.old.empty())
            throw Failure(server.name + " was restarted and still has " + server.old, "See that server's log.");
        if (done.contains(server.name) || !is_due(server, options))
            continue;
        if (!next || next->primary)
            next = server;
    }
    return next;
}

// Whoever votes may take over.
std::string slots_lost_with(const std::vector<Server> &servers, const RollingOptions &options) {
    std::vector<Address> successors;
    for (const Server &server : servers)
        if (!server.primary && server.voter)
            successors.push_back({server.name, server.host, server.port});
    Cluster cluster(options.conninfo);
    Connection primary = cluster.primary();
    return lost_slots(cluster, primary.session, successors);
}

void print_plan(const std::vector<Server> &servers, const RollingOptions &options) {
    for (const Server &server : servers) {
        std::cout << server.name << (server.primary ? " (primary)" : "") << ": "
                  << (!server.old.empty() ? "restart, " + server.old
                      : options.all       ? "restart"
                                          : "nothing to do")
                  << std::endl;
        const std::string lost = server.primary && is_due(server, options) ? slots_lost_with(servers, options) : "";
        if (!lost.empty())
            std::cout << "  logical replication slots that would be lost with the switchover: " << lost << std::endl;
    }
}

// False: it could follow nobody before it has its new limits, such as max_connections.  Then it hands over when it is stopped.
bool relieve_primary(const RollingOptions &options) {
    const std::string lost = options.lose_slots ? "" : slots_lost_with(servers_in(look(options.conninfo), options), options);
    if (!lost.empty())
        throw Failure("these logical replication slots would be lost with the switchover: " + lost,
                      "To keep them, run \"pg_hactl pause\", restart the primary yourself, and run \"pg_hactl resume\" when it leads again. "
                      "To give them up, add --accept-slot-loss.");
    try {
        run_order({Order::switchover, options.conninfo, ""});
    } catch (const Failure &failure) {
        const Answer members = failure.sqlstate() == sqlstate::order_refused ? look(options.conninfo).members : Answer{{}, {}};
        for (std::size_t row = 0; row < members.rows(); row++)
            if (members.is_true(row, "is_primary") && has_reason(members, row, Reason::lower_limits))
                return false;
        throw;
    }
    return true;
}

} // namespace

std::string obstacle_in(const View &view) {
    if (const Health health = judge(view); !health.problems.empty())
        return health.problems.front();
    for (std::size_t row = 0; row < view.members.rows(); row++)
        if (view.cluster.is_true(0, "synchronous") && view.members.text(row, "kind") != "witness" &&
            view.members.is_true(row, "voter") && !view.members.is_true(row, "in_sync_set") && !only_reads(view.members, row))
            return view.members.text(row, "name") + " does not count for commits yet";
    return "";
}

bool can_ever_switch_over(const View &view) {
    int voters = 0; // now or later
    for (std::size_t row = 0; row < view.members.rows(); row++)
        voters += !only_reads(view.members, row);
    return voters >= 3;
}

std::string fill_in(std::string command, const std::string &name, const std::string &host, const std::string &port) {
    for (const auto &[word, value] : {std::pair{"{name}", &name}, {"{host}", &host}, {"{port}", &port}}) {
        const std::string placeholder = word;
        for (std::size_t at = command.find(placeholder); at != std::string::npos;
             at = command.find(placeholder, at + value->size())) {
            if (value->empty() || value->front() == '-' ||
                value->find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:_-") !=
                    std::string::npos)
                throw Failure("\"" + *value + "\" cannot stand for " + placeholder + " in a command");
            command.replace(at, placeholder.size(), *value);
        }
    }
    return command;
}

int run_rolling(const RollingOptions &options) {
    const View view = look(options.conninfo);
    const std::vector<Server> servers = servers_in(view, options);
    print_plan(servers, options);
    if (!next_of(servers, options, {})) {
        std::cout << "no server had to be restarted" << std::endl;
        return exit_done;
    }
    if (!can_ever_switch_over(view))
        throw Failure("no server could take over from the primary: that takes three voters",
                      "Restart each standby yourself, wait until \"pg_hactl status\" says that it streams, and restart the primary last. "
                      "Nobody can write until that is back.");
    if (options.dry_run)
        return exit_done;
    std::set<std::string> done;
    while (const auto next = next_of(servers_in(wait_until_whole(options), options), options, done)) {
        if (wait_for_backups(options) || (next->primary && relieve_primary(options))) // look again
            continue;
        restart(options, *next);
        done.insert(next->name);
    }
    std::cout << "done: " << done.size() << " restarted" << std::endl;
    return exit_done;
}

Action restart_command(CommandLine &line) {
    RollingOptions rolling;
    bool is_rolling = false;
    line.flag("rolling", is_rolling, "restart one server at a time (required)");
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("command", "COMMAND", rolling.command,
                "shell command that restarts one server; {host}, {port} and {name} are replaced (default: prompt you to restart each server)");
    line.flag("all", rolling.all, "also restart servers that have no pending restart");
    line.flag("accept-slot-loss", rolling.lose_slots, "switch over even if logical replication slots are lost");
    line.option("patience", "SECONDS", rolling.patience, "timeout for each server to return (default: 600)");
    line.flag("dry-run", rolling.dry_run, "only show what would be done");
    line.parse({
        .description = "pg_hactl restart --rolling restarts the servers that need it after a package update or a\n"
                       "change of settings. It restarts the standbys one at a time, switches over, and restarts\n"
                       "the old primary. It stops if a server does not return; run it again to continue.\n"
                       "The role must be able to connect to every server, and needs pg_monitor and EXECUTE on\n"
                       "ha_switchover().",
        .usage = {"--rolling [-d CONNINFO] --command 'ssh {host} systemctl restart postgresql@15-main'"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    if (!is_rolling)
        line.misuse("--rolling is missing");
    rolling.conninfo = Conninfo(conninfo);
    return [rolling] { return run_rolling(rolling); };
}

} // namespace pg_ha::cli
