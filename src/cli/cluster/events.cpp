// SPDX-License-Identifier: PostgreSQL
#include "events.hpp"

#include "client/failure.hpp"
#include "cluster.hpp"
#include "connection_option.hpp"
#include "os/process.hpp"
#include "cli/output/json.hpp"
#include "cli/output/table.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct Line {
    double at;
    std::string json;
    std::vector<std::string> cells;
};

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

void add_events(const Conninfo &conninfo, const std::string &since, std::vector<Line> &lines) {
    Connection server = Cluster(conninfo).connect();
    Session &session = server.session;
    const std::string &schema = server.schema;
    session.ask("SET TimeZone TO DEFAULT"); // people type and read these times, and compare them with the server's log
    const Answer events = session.ask(
        "SELECT *, pg_catalog.date_part('epoch', at) AS epoch, at::pg_catalog.timestamptz(3) AS moment, pg_catalog.row_to_json(e) AS json"
        " FROM (SELECT (SELECT node_name FROM " +
            schema + "ha_cluster) AS member, * FROM " + schema + "ha_events) e"
                                                                 " WHERE at >= $1::pg_catalog.timestamptz",
        {moment(session, since)});
    for (std::size_t row = 0; row < events.rows(); row++) {
        const std::string from = events.text(row, "from_role"), to = events.text(row, "to_role"), primary = events.text(row, "new_primary");
        const std::string change = (from == to ? "" : from + " to " + to + ": ") + (primary.empty() ? "" : primary + " is the primary: ");
        std::vector<std::string> cells;
        for (const char *column : {"moment", "member", "term", "code"})
            cells.push_back(events.text(row, column));
        const std::string at_risk = events.text(row, "at_risk");
        cells.push_back(change + events.text(row, "reason") + (at_risk.empty() ? "" : "; at risk: " + at_risk));
        lines.push_back({std::strtod(events.text(row, "epoch").c_str(), nullptr), events.text(row, "json"), std::move(cells)});
    }
}

} // namespace

int run_events(const EventsOptions &options) {
    std::vector<Line> lines;
    std::string unreachable;
    bool asked = false;
    for (const Conninfo &one : options.conninfo.single_hosts()) {
        try {
            add_events(one, options.since, lines);
            asked = true;
        } catch (const Failure &failure) {
            os::leave_if_stopped();
            if (failure.status() != exit_unreachable)
                throw;
            unreachable += (unreachable.empty() ? "" : "\n") + std::string(failure.what());
        }
    }
    if (!asked)
        throw Failure(unreachable, "", exit_unreachable);
    if (!unreachable.empty())
        std::cerr << "pg_hactl: warning: some members could not be queried: " << unreachable << "\n";
    std::stable_sort(lines.begin(), lines.end(), [](const Line &a, const Line &b) { return a.at < b.at; });
    std::vector<std::vector<std::string>> table = {{"AT", "MEMBER", "TERM", "CODE", "WHAT"}};
    for (const Line &line : lines) {
        if (options.json)
            std::cout << Json::parse(json_line(line.json)).get<std::string>() << "\n"; // valid UTF-8, also from SQL_ASCII
        table.push_back(line.cells);
    }
    if (!options.json)
        std::cout << format_table(table);
    return exit_done;
}

Action events_command(CommandLine &line) {
    EventsOptions events;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("since", "TIME", events.since, "a timestamp, or an interval such as '2 hours' (default: all events)");
    line.flag("json", events.json, "print one JSON object per line, with all columns of ha_events");
    line.parse({
        .description = "pg_hactl events shows the events that each member in CONNINFO has recorded, oldest first.",
        .usage = {"[-d CONNINFO] [--since '2 hours'] [--json]"},
        .exit_status = "0 success, 3 no member reachable, 4 invalid command line.",
    });
    return with_members(run_events, events, conninfo);
}

} // namespace pg_ha::cli
