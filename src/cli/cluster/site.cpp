// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl site: which servers vote, where a cluster stands at two places.  Those of the other place follow without a vote, so
// no cut between the places and no loss of one makes a second primary.
//
// Must never take votes away before those who get them can elect, and never force anything that was not asked for.
#include "cli/command/refusals.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "connection_option.hpp"
#include "net/addresses.hpp"
#include "operator.hpp"
#include "os/process.hpp"
#include "rolling.hpp"
#include "client/session.hpp"
#include "status.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <iostream>
#include <vector>

namespace pg_ha::cli {

namespace {

struct SiteOptions {
    bool is_failover = false; // the primary is lost with its site
    Conninfo conninfo;
    std::set<std::string> to; // names of the servers that shall vote
    bool accept_data_loss = false;
    bool dry_run = false;
    SwitchoverOptions switchover{};
};

constexpr auto patience = std::chrono::minutes(5);
constexpr const char *site_go_on = "Run the same command again to continue. \"pg_hactl status\" shows which members vote.";

struct SiteServer {
    std::string name;
    Address address;
    bool chosen = false, voter = false, counts = false, primary = false;
};

std::vector<SiteServer> servers_in(const View &view, const SiteOptions &options) {
    std::vector<SiteServer> servers;
    std::set<std::string> unknown = options.to;
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        const std::string name = view.members.text(row, "name");
        if (view.members.text(row, "kind") == "witness")
            continue;
        const bool counts = view.members.is_true(row, "in_sync_set") || !view.cluster.is_true(0, "synchronous"); // then nobody has to
        SiteServer server{name, address_of(view.members, row), options.to.contains(name),
                          view.members.is_true(row, "voter"), counts, view.members.is_true(row, "is_primary")};
        servers.push_back(server);
        unknown.erase(name);
    }
    if (!unknown.empty())
        throw Failure("the cluster has no server named \"" + *unknown.begin() + "\"", "\"pg_hactl status\" lists the members.");
    return servers;
}

void set_voter(Cluster &cluster, const SiteServer &server, bool on) {
    Connection member = cluster.connect(server.address);
    const std::string wanted = on ? "on" : "off";
    if (member.session.value("SELECT pg_catalog.current_setting('pg_ha.voter')") == wanted)
        return;
    std::cout << server.name << (on ? " becomes a voter" : " becomes a read replica") << std::endl;
    cluster.call(member, "set_voter", {wanted});
}

// why_not: empty when it has come about.
View wait_until(Cluster &cluster, const std::string &what, const std::function<std::string(const View &)> &why_not) {
    View view;
    wait_for_none([&] { return why_not(view = look(cluster)); },
                  {patience, site_go_on, "timed out waiting until " + what + ": ", true});
    return view;
}

// Of those that were chosen, all but one of an even number.
std::string why_not_voting(const View &view, const SiteOptions &options) {
    std::size_t voters = 0;
    for (const SiteServer &server : servers_in(view, options))
        voters += server.chosen && server.voter;
    return voters + 1 >= options.to.size() && voters > 0 ? "" : std::to_string(voters) + " of " + std::to_string(options.to.size()) + " servers vote";
}

std::string why_not_whole(const View &view, const SiteOptions &options) {
    for (const SiteServer &server : servers_in(view, options))
        if (server.voter && !server.chosen)
            return server.name + " still votes";
    const std::string why = why_not_voting(view, options);
    return why.empty() ? obstacle_in(view) : why;
}

// False: not all could be asked.
bool give_votes(Cluster &cluster, const SiteOptions &options, bool to_chosen) {
    bool all = true;
    for (const SiteServer &server : servers_in(look(cluster), options))
        if (server.chosen == to_chosen) {
            try {
                set_voter(cluster, server, to_chosen);
            } catch (const Failure &failure) {
                if (to_chosen || failure.status() != exit_unreachable)
                    throw;
                all = false;
                std::cerr << "WARNING:  " << server.name << " could not be queried: " << failure.what()
                          << "\nHINT:  It may vote again when it is back. Then run \"pg_hactl site switchover\" with the same servers.\n";
            }
        }
    return all;
}

// Of the servers that were chosen.  The other site may be what they take over from because something is wrong there.
std::string why_not_ready(const View &view, const SiteOptions &options) {
    std::string why = "no server in --to is a voter";
    for (const SiteServer &server : servers_in(view, options)) {
        if (server.chosen && server.primary)
            return "";
        if (server.chosen && server.voter && !server.counts)
            return server.name + " is not a synchronous standby yet";
        if (server.chosen && server.voter)
            why = view.cluster.is_true(0, "failover_possible") ? "" : view.cluster.text(0, "failover_reason");
    }
    return why;
}

void hand_over(Cluster &cluster, const SiteOptions &options) {
    const View ready = wait_until(cluster, "a server in --to can be promoted", [&](const View &view) { return why_not_ready(view, options); });
    std::string successor;
    for (const SiteServer &server : servers_in(ready, options)) {
        if (server.chosen && server.primary)
            return;
        if (server.chosen && server.voter && server.counts && successor.empty())
            successor = server.name;
    }
    switch_over(cluster, successor, options.switchover);
}

// The one with the most WAL, by itself or because somebody accepts the price.
void force(Cluster &cluster, const SiteOptions &options) {
    const View view = look(cluster);
    const SiteServer *best = nullptr;
    const std::vector<SiteServer> servers = servers_in(view, options);
    Connection any = cluster.connect();
    const Answer order = any.session.ask("SELECT name FROM " + any.schema +
                                         "ha_members WHERE kind = 'data' AND liveness = 'alive' ORDER BY timeline DESC, lsn DESC, name");
    for (std::size_t row = 0; row < order.rows() && !best; row++)
        for (const SiteServer &server : servers)
            if (server.chosen && server.name == order.text(row, "name"))
                best = &server;
    if (!best)
        throw Failure("no server in --to is reachable", "\"pg_hactl status\" shows which members are reachable.", exit_no_primary);
    Connection chosen = cluster.connect(best->address);
    if (options.dry_run) {
        const Answer check = cluster.call(chosen, "failover_check");
        if (check.get(0, "obstacle"))
            throw Failure(best->name + " cannot be forced: " + check.text(0, "obstacle"));
        std::cout << "would force a failover to " << best->name << "; possible data loss: " << check.text(0, "data_loss") << "\n";
        return;
    }
    std::cout << cluster.call(chosen, "failover", {options.accept_data_loss ? "true" : "false"}).text(0, "result") << std::endl;
}

// Nothing begins that a server which cannot be asked would leave half done.  A failover goes on without it.
void check_chosen(Cluster &cluster, SiteOptions &options, const std::vector<SiteServer> &servers) {
    for (const SiteServer &server : servers)
        if (server.chosen) {
            try {
                cluster.connect(server.address);
            } catch (const Failure &failure) {
                options.to.erase(server.name);
                if (!options.is_failover || options.to.empty())
                    throw Failure(server.name + " could not be queried: " + failure.what(),
                                  "Nothing has been changed. To continue without that server, leave it out of --to.", failure.status());
                std::cerr << "WARNING:  " << server.name << " could not be queried, and is left out: " << failure.what() << "\n";
            }
        }
}

void check_number(const View &view, const SiteOptions &options) {
    std::size_t voters = options.to.size();
    for (std::size_t row = 0; row < view.members.rows(); row++)
        voters += view.members.text(row, "kind") == "witness";
    if (voters < 3)
        throw Failure("with " + std::to_string(voters) + " voters that site could not replace its primary", "Name three servers, or two and add a witness.");
}

// A failover is for a site that is lost; begun by an earlier run it goes on.
void check_primary(const std::vector<SiteServer> &servers, bool failover) {
    for (const SiteServer &server : servers)
        if (failover && server.primary && !server.chosen)
            throw Failure(server.name + " is the primary, and at the other site", "Run \"pg_hactl site switchover\", which loses no data.");
}

// Clients would be refused at the new site, or get other results. After the loss of a site, that is the lesser harm.
void check_defects(const View &view, const SiteOptions &options) {
    Refusals refusals;
    for (const DefectiveMember &member : defective_members(view.verdicts)) {
        const auto lasting = std::ranges::find_if(member.codes, is_readiness_code);
        if (!options.to.contains(member.name) || lasting == member.codes.end() || *lasting == "lacks_slots")
            continue;
        if (options.is_failover)
            std::cerr << "WARNING:  " << member.name << " " << member.text << "\nHINT:  " << hint_for_defect(*lasting) << "\n";
        else
            refusals.add(member.name + " " + member.text, hint_for_defect(*lasting));
    }
    refusals.raise();
}

void show_plan(const std::vector<SiteServer> &servers, const SiteOptions &options) {
    for (const SiteServer &server : servers)
        if (server.chosen && !server.voter)
            std::cout << "would make " << server.name << " a voter\n";
    for (const SiteServer &server : servers)
        if (server.primary && !server.chosen && !options.is_failover)
            std::cout << "would switch over from " << server.name << " to a server in --to\n";
    for (const SiteServer &server : servers)
        if (!server.chosen && server.voter)
            std::cout << "would make " << server.name << " a read replica\n";
}

int run_site(const SiteOptions &asked) {
    SiteOptions options = asked;
    Cluster cluster(options.conninfo);
    const bool failover = options.is_failover;
    const View view = look(cluster);
    const std::vector<SiteServer> servers = servers_in(view, options);
    const bool headless = judge(view).status == exit_no_primary;
    if (headless && !failover)
        throw Failure("there is no primary to switch over from", "Run \"pg_hactl site failover\" to see the possible data loss of a failover.", exit_no_primary);
    if (!headless)
        check_primary(servers, failover);
    if (!failover)
        check_number(view, options);
    check_chosen(cluster, options, servers);
    if (std::ranges::none_of(servers, [](const SiteServer &server) { return server.chosen && server.primary; }))
        check_defects(view, options);
    if (headless)
        force(cluster, options);
    if (options.dry_run) {
        show_plan(servers, options);
        return exit_done;
    }
    give_votes(cluster, options, true);
    wait_until(cluster, "the servers in --to are voters", [&](const View &now) { return why_not_voting(now, options); });
    if (!failover)
        hand_over(cluster, options);
    const bool all = give_votes(cluster, options, false);
    const View done = wait_until(cluster, "the cluster is healthy", [&](const View &now) { return all ? why_not_whole(now, options) : ""; });
    std::cout << "\n"
              << format_status(done, judge(done)) << std::flush;
    return exit_done;
}

} // namespace

Action site_command(CommandLine &line) {
    SiteOptions site;
    std::string what, to, conninfo;
    line.operand("what", what);
    line.option("dbname,d", "CONNINFO", conninfo, "servers of both sites, e.g. \"host=db1,db2,db3,db4 user=alice\" (default: libpq's environment variables)");
    line.option("to", "NAME,...", to, "members of the site that becomes active: three or more, or two and a witness (required)");
    line.flag("accept-data-loss", site.accept_data_loss, "failover only: accept the loss of commits that only the lost site has");
    line.flag("dry-run", site.dry_run, "only run the checks, and show what would be done");
    site.switchover.declare(line);
    line.parse({
        .description = "pg_hactl site moves the primary of a two-site cluster to the other site. Only the members\n"
                       "of the active site vote (pg_ha.voter); the others are read replicas.\n"
                       "\"switchover\" loses no data. Use \"failover\" if the active site is lost; without\n"
                       "--accept-data-loss it only reports the possible data loss. After an interruption, run the\n"
                       "command again to continue.\n" +
                       std::string(privileges_help),
        .usage = {"switchover [-d CONNINFO] --to NAME,... [--dry-run]",
                  "failover [-d CONNINFO] --to NAME,... [--accept-data-loss] [--dry-run]"},
        .exit_status = order_exit_status,
    });
    if (what != "switchover" && what != "failover")
        line.misuse(what.empty() ? "\"switchover\" or \"failover\" is missing" : "\"" + what + "\" is neither \"switchover\" nor \"failover\"");
    site.is_failover = what == "failover";
    if (site.accept_data_loss && !site.is_failover)
        line.misuse("a switchover loses no data, so there is none to accept");
    for (const std::string &name : split_list(to))
        site.to.insert(name);
    if (site.to.empty())
        line.misuse("the members of the new active site were not named (--to)");
    return with_members(run_site, site, conninfo);
}

} // namespace pg_ha::cli
