// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl events: what has happened, as every member that can be asked has recorded it, in one order of time.
#include "cli/backup/target_time.hpp"
#include "cli/cluster/cluster.hpp"
#include "cli/cluster/connection_option.hpp"
#include "cli/command/refusals.hpp"
#include "cli/host/host_member.hpp"
#include "cli/output/json.hpp"
#include "cli/output/table.hpp"
#include "http/events.hpp"
#include "os/line_log.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct EventsOptions {
    Conninfo conninfo;
    std::string directory; // of this host's member
    std::string since;     // as PostgreSQL reads a time or an interval; empty: all
    bool json = false;
    bool all = false;
};

struct Line {
    double at;
    std::string json;
    std::vector<std::string> cells;
};

std::vector<std::string> cells_of(const std::string &moment, const std::string &member, const ServerEvent &event) {
    const std::string change =
        (event.from_role == event.to_role ? "" : event.from_role + " to " + event.to_role + ": ") +
        (event.new_primary.empty() ? "" : event.new_primary + " is the primary: ");
    return {moment, member, std::to_string(event.term), event.code,
            change + event.reason + (event.at_risk.empty() ? "" : "; at risk: " + event.at_risk)};
}

// What can be a moment is one; the rest is a time before now.
std::string moment(Session &session, const std::string &since) {
    if (since.empty())
        return "-infinity";
    for (const char *query : {"SELECT $1::pg_catalog.timestamptz", "SELECT pg_catalog.now() - $1::pg_catalog.interval"})
        if (const std::optional<Answer> answer = session.try_ask(query, {since}))
            return answer->text(0, answer->columns().at(0));
    throw Failure("\"" + since + "\" is neither a time nor an interval",
                  "Write --since '2 hours' or --since '2026-01-31 14:00'.", exit_misused);
}

void add_events(Connection server, const std::string &since, std::vector<Line> &lines) {
    Session &session = server.session;
    const std::string &schema = server.schema;
    session.ask("SET TimeZone TO DEFAULT"); // people type and read these times, and compare them with the server's log
    const Answer events = session.ask("SELECT *, pg_catalog.date_part('epoch', at) AS epoch, "
                                      "at::pg_catalog.timestamptz(3) AS moment, pg_catalog.row_to_json(e) AS json"
                                      " FROM (SELECT (SELECT node_name FROM " +
                                          schema + "ha_cluster) AS member, * FROM " + schema +
                                          "ha_events) e"
                                          " WHERE at >= $1::pg_catalog.timestamptz",
                                      {moment(session, since)});
    for (std::size_t row = 0; row < events.rows(); row++) {
        const auto text = [&](const char *column) { return events.text(row, column); };
        const ServerEvent event = {0,
                                   0,
                                   text("code"),
                                   text("reason"),
                                   text("from_role"),
                                   text("to_role"),
                                   static_cast<std::uint32_t>(number(text("term"))),
                                   0,
                                   0,
                                   "",
                                   text("new_primary"),
                                   -1,
                                   text("at_risk")};
        lines.push_back({std::strtod(text("epoch").c_str(), nullptr), text("json"),
                         cells_of(text("moment"), text("member"), event)});
    }
}

// No server reads `since` here.
void add_events_of_file(const HostMember &member, const std::string &since, std::vector<Line> &lines) {
    WallTime first = 0;
    if (!since.empty() &&
        !Refusals().check([&] { first = parse_target_time(since + " ago", current_instant()).instant; }))
        first = parse_target_time(since, current_instant()).instant;
    for (const std::string &line : read_lines(member.state_directory + "/events"))
        if (const std::optional<ServerEvent> event = parse_event(line); event && event->at >= first) {
            Json json = {{"member", member.name()}};
            json.update(Json::parse(line));
            const std::string moment = format_instant(event->at / 1000 * 1000);
            lines.push_back(
                {static_cast<double>(event->at) / one_second, json.dump(), cells_of(moment, member.name(), *event)});
        }
}

class EventSearch {
public:
    explicit EventSearch(const EventsOptions &options) : options_(options) {}

    // A member that does not answer is noted in `unreachable`.
    void ask(const std::function<Connection()> &connect) try {
        add_events(connect(), options_.since, lines);
        has_answer = true;
    } catch (const Failure &failure) {
        os::leave_if_stopped();
        if (failure.status() != exit_unreachable)
            throw;
        unreachable += (unreachable.empty() ? "" : "\n") + std::string(failure.what());
    }

    void ask_all_members() {
        Cluster cluster(options_.conninfo);
        Answer others({}, {});
        ask([&] {
            Connection first = cluster.connect();
            others =
                first.session.ask("SELECT * FROM " + first.schema + "ha_members WHERE kind = 'data' AND NOT is_self");
            return first;
        });
        for (std::size_t row = 0; row < others.rows(); row++)
            ask([&] { return cluster.connect(address_of(others, row), Session::Kind::brief); });
    }

    // The state directory has this member's events, the addresses of the others, and the login for them.
    void ask_without_server() {
        std::optional<HostMember> member;
        if (!Refusals().check([&] { member = find_host_member(find_local_server(options_.directory)); }) || !member)
            return;
        add_events_of_file(*member, options_.since, lines);
        unreachable += "\nThe events of " + member->name() + " are from its state directory.";
        Conninfo login = member->login();
        for (const Member &other : member->members()) {
            login.set_server(other.postgres.host, std::to_string(other.postgres.port));
            if (options_.all && other.kind == MemberKind::data && other.name != member->name())
                ask([&] { return Cluster(login).connect(); });
        }
    }

    std::vector<Line> lines;
    std::string unreachable;
    bool has_answer = false;

private:
    const EventsOptions &options_;
};

int run_events(const EventsOptions &given) {
    EventsOptions options = given;
    if (!options.directory.empty())
        options.conninfo = find_local_server(options.directory).conninfo();
    EventSearch search(options);
    if (options.all)
        search.ask_all_members();
    else
        for (const Conninfo &one : options.conninfo.single_hosts())
            search.ask([&] { return Cluster(one).connect(); });
    if (!search.has_answer && names_this_host(options.conninfo))
        search.ask_without_server();
    std::vector<Line> &lines = search.lines;
    if (!search.has_answer && lines.empty())
        throw Failure(search.unreachable, "", exit_unreachable);
    if (!search.unreachable.empty())
        std::cerr << "pg_hactl: warning: some members could not be queried: " << search.unreachable << "\n";
    std::stable_sort(lines.begin(), lines.end(), [](const Line &a, const Line &b) { return a.at < b.at; });
    std::vector<std::vector<std::string>> table = {{"AT", "MEMBER", "TERM", "CODE", "WHAT"}};
    for (const Line &line : lines) {
        if (options.json)
            std::cout << Json::parse(json_line(line.json)).get<std::string>()
                      << "\n"; // valid UTF-8, also from SQL_ASCII
        table.push_back(line.cells);
    }
    if (!options.json)
        std::cout << format_table(table);
    return search.has_answer ? exit_done : exit_unreachable;
}

} // namespace

Action events_command(CommandLine &line) {
    EventsOptions events;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("pgdata,D", "DIRECTORY", events.directory,
                "in place of -d: the data directory of a member on this host");
    line.flag("all", events.all, "ask all members, not only those of CONNINFO (default without -d and --json)");
    line.option("since", "TIME", events.since, "a timestamp, or an interval such as '2 hours' (default: all events)");
    line.flag("json", events.json, "print one JSON object per line, with all columns of ha_events");
    line.parse({
        .description = "pg_hactl events merges the events that the members have recorded, oldest first. On a member,\n"
                       "it needs no login, and also works while the server is down.",
        .usage = {"[-d CONNINFO | -D DIRECTORY] [--all] [--since '2 hours'] [--json]"},
        .exit_status = "0 success, 3 no member reachable, 4 invalid command line.",
    });
    if (line.given("dbname") && line.given("pgdata"))
        line.misuse("-d cannot be combined with -D");
    events.directory = absolute_if_given(events.directory);
    events.all = events.all || (!line.given("dbname") && !events.json && names_this_host({}));
    return with_members(run_events, events, conninfo);
}

} // namespace pg_ha::cli
