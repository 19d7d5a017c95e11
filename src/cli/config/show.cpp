// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl config show and history. They read from any member, so they also work without a primary.
#include "change.hpp"
#include "cli/cluster/connection_option.hpp"
#include "cli/output/json.hpp"
#include "cli/output/table.hpp"
#include "client/failure.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <iostream>
#include <map>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr const char *read_exit_status = "0 success, 1 failed, 3 no server reachable, 4 invalid command line.";

using Rows = std::vector<std::vector<std::string>>;

struct ShowOptions {
    Conninfo conninfo;
    std::vector<std::string> names; // empty: all
    bool json = false;
};

// The rows of a query as an array of objects.
Json rows_of(Connection &member, const std::string &query, const std::vector<std::string> &parameters = {}) {
    return json_from_server(member.session.value("SELECT pg_catalog.json_agg(r) FROM (" + query + ") r", parameters),
                            Json::array());
}

std::string cell(const Json &value) {
    if (!value.is_string())
        return value.is_null() ? "" : value.dump();
    return value == "" ? "''" : value.get<std::string>();
}

// ---- show ----

// A row like those of ha_config, for a setting that the view lacks. It is empty if the member does not know the name.
Json own_setting(Cluster &cluster, const Address &address, const std::string &name) {
    Connection member = cluster.connect(address);
    const Answer found =
        member.session.ask("SELECT pg_catalog.current_setting($1, true) AS value, source,"
                           " CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'ALTER SYSTEM'"
                           " ELSE coalesce(sourcefile || ':' || sourceline, source) END AS place"
                           " FROM (SELECT) one LEFT JOIN pg_catalog.pg_settings ON pg_catalog.lower(name) = $1",
                           {name});
    if (!found.get(0, "value"))
        return Json::object();
    // This session's own value says nothing about the server's.
    static const std::set<std::string> of_session = {"client", "session", "user", "database", "database user"};
    if (of_session.contains(found.text(0, "source")))
        return {{"source", "hidden by the session of pg_hactl"}};
    return {{"value", found.text(0, "value")}, {"source", found.get(0, "place").value_or("unknown")}};
}

void add_own_settings(Cluster &cluster, const Answer &members, const std::string &name, Json &config) {
    if (std::ranges::any_of(config["pg_ha"],
                            [&](const Json &row) { return row["name"] == name || row["name"] == "pg_ha." + name; }))
        return;
    bool is_known = false;
    bool is_missing = false;
    for (std::size_t i = 0; i < members.rows(); i++) {
        const Address address = address_of(members, i);
        if (std::ranges::any_of(config["settings"], [&](const Json &row) {
                return row["name"] == name && row["member"] == address.name;
            })) {
            is_known = true;
            continue;
        }
        Json row = {{"member", address.name}, {"name", name}};
        for (const char *key :
             {"cluster_value", "value", "configured_value", "source", "pending_restart", "overridden"})
            row[key] = nullptr;
        try {
            const Json own = own_setting(cluster, address, name);
            (own.empty() ? is_missing : is_known) = true;
            row.update(own);
        } catch (const Failure &failure) {
            os::leave_if_stopped();
            std::cerr << "WARNING:  could not read " << name << " on " << address.name << ": " << failure.what()
                      << "\n";
        }
        config["settings"].push_back(row);
    }
    if (is_missing && !is_known)
        throw Failure("unrecognized configuration parameter \"" + name + "\"", "The view pg_settings lists the names.");
}

Json read_config(const ShowOptions &options) {
    Cluster cluster(options.conninfo);
    Connection member = cluster.connect();
    const std::string &schema = member.schema;
    const std::vector<std::string> names = {text_array({options.names.begin(), options.names.end()})};
    const auto named = [](const std::string &name) {
        return "$1::pg_catalog.text[] = '{}' OR " + name +
               " IN (SELECT pg_catalog.lower(n COLLATE pg_catalog.\"C\") FROM pg_catalog.unnest($1::pg_catalog.text[]) "
               "n)";
    };
    Json config = {
        {"members", rows_of(member, "SELECT * FROM " + schema + "ha_config_members ORDER BY member")},
        {"settings",
         rows_of(member, "SELECT * FROM " + schema + "ha_config WHERE " + named("name") + " ORDER BY name, member",
                 names)},
        {"pg_ha", rows_of(member,
                          "SELECT 'pg_ha.' || name AS name, coalesce(value, own) AS value FROM " + schema +
                              "ha_settings WHERE " + named("name") + " OR " + named("'pg_ha.' || name"),
                          names)},
    };
    const Answer members =
        member.session.ask("SELECT * FROM " + schema + "ha_members WHERE kind = 'data' ORDER BY name");
    for (const std::string &name : options.names)
        add_own_settings(cluster, members, os::lower_case(name), config);
    // Only superusers may read the lines.
    const std::optional<Answer> current =
        member.session.try_ask("SELECT hba, ident FROM " + schema + "ha_config_current");
    for (const char *part : {"hba", "ident"})
        config[part] = current ? Json(current->text(0, part)) : Json();
    return config;
}

// How this member differs from the cluster's value. Empty if it does not, or is not reachable.
std::string deviation_of(const Json &row) {
    std::string text;
    if (row["overridden"] == true)
        text = "overridden by " + cell(row["source"]);
    if (row["pending_restart"] == true)
        text += (text.empty() ? "" : ", ") + std::string("restart pending");
    return text.empty() || row["value"].is_null() ? text : text + ", runs with " + cell(row["value"]);
}

// One row for each setting. Members that differ in the same way share a note.
Rows summary_of(const Json &settings) {
    std::map<std::string, std::string> values;
    std::map<std::string, std::map<std::string, std::string>> members_by_deviation;
    for (const Json &row : settings) {
        const std::string name = cell(row["name"]);
        values[name] = cell(row["cluster_value"]);
        if (const std::string deviation = deviation_of(row); !deviation.empty()) {
            std::string &members = members_by_deviation[name][deviation];
            members += (members.empty() ? "" : ", ") + cell(row["member"]);
        }
    }
    Rows rows = {{"NAME", "VALUE", "NOTE"}};
    for (const auto &[name, value] : values) {
        std::string note;
        for (const auto &[deviation, members] : members_by_deviation[name])
            note.append(note.empty() ? "" : "; ").append(members).append(": ").append(deviation);
        rows.push_back({name, value, note});
    }
    return rows;
}

std::string state_of(const Json &member) {
    if (member["reachable"] != true)
        return "not reachable: " + cell(member["problem"]);
    if (!member["problem"].is_null())
        return cell(member["problem"]);
    if (member["up_to_date"] != true)
        return member["delayed"] == true ? "behind, because its replay is delayed" : "behind";
    return member["pending_restart"] == true ? "restart pending" : "up to date";
}

void print_all(const Json &config) {
    Rows settings = summary_of(config["settings"]);
    for (const Json &row : config["pg_ha"])
        settings.push_back({cell(row["name"]), cell(row["value"]), ""});
    std::cout << format_table(settings);
    for (const std::string part : {"hba", "ident"})
        if (config[part] != "")
            std::cout << "\npg_" << part << ".conf:"
                      << (config[part].is_null() ? " shown to superusers only\n" : "\n" + cell(config[part]));
    Rows members = {{"MEMBER", "VERSION", "STATE"}};
    bool pending = false;
    for (const Json &member : config["members"]) {
        members.push_back({cell(member["member"]), cell(member["version"]), state_of(member)});
        pending = pending || member["pending_restart"] == true;
    }
    std::cout << "\n"
              << format_table(members) << (pending ? "\nTo restart them, run: pg_hactl restart --rolling\n" : "");
}

void print_named(const Json &config) {
    Rows rows = {{"NAME", "MEMBER", "RUNNING", "CONFIGURED", "SOURCE", "RESTART"}};
    for (const Json &row : config["settings"])
        rows.push_back({cell(row["name"]), cell(row["member"]), cell(row["value"]), cell(row["configured_value"]),
                        row["source"].is_null() ? "unknown" : cell(row["source"]),
                        row["pending_restart"] == true ? "pending" : ""});
    for (const Json &row : config["pg_ha"])
        rows.push_back({cell(row["name"]), "all", cell(row["value"]), cell(row["value"]), "cluster", ""});
    std::cout << format_table(rows);
}

int show(const ShowOptions &options) {
    const Json config = read_config(options);
    if (options.json)
        std::cout << json_line(config);
    else if (options.names.empty())
        print_all(config);
    else
        print_named(config);
    return exit_done;
}

// ---- history ----

int show_history(const Conninfo &conninfo, bool json) {
    Cluster cluster(conninfo);
    Connection member = cluster.connect();
    const std::string columns =
        json ? "*" : "version, extract(epoch FROM changed_at)::pg_catalog.int8 AS at, changed_by, changes";
    const Json versions =
        rows_of(member, "SELECT " + columns + " FROM " + member.schema + "ha_config_history ORDER BY version");
    if (json) {
        std::cout << json_line({{"versions", versions}});
        return exit_done;
    }
    Rows rows = {{"VERSION", "TIME", "BY", "CHANGES"}};
    for (const Json &row : versions)
        rows.push_back({cell(row["version"]), time_text(row["at"].get<std::int64_t>()), cell(row["changed_by"]),
                        cell(row["changes"])});
    std::cout << (versions.empty() ? "the cluster's configuration has never been changed\n" : format_table(rows));
    return exit_done;
}

} // namespace

Action config_show_command(CommandLine &line) {
    ShowOptions options;
    std::string conninfo;
    line.operands("setting", options.names);
    line.flag("json", options.json, "print one JSON object");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = "pg_hactl config show prints the settings and the lines of pg_hba.conf and pg_ident.conf that\n"
                       "apply to all members, and where a member differs. With names, it prints each member's value\n"
                       "of those settings, and its source.",
        .usage = {"[NAME...] [--json] [-d CONNINFO]"},
        .exit_status = read_exit_status,
    });
    options.conninfo = Conninfo(conninfo);
    return [options] { return show(options); };
}

Action config_history_command(CommandLine &line) {
    bool json = false;
    std::string conninfo;
    line.flag("json", json, "print one JSON object, with the content of each version");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = "pg_hactl config history lists the versions of the cluster-wide configuration, oldest first.",
        .usage = {"[--json] [-d CONNINFO]"},
        .exit_status = read_exit_status,
    });
    return [members = Conninfo(conninfo), json] { return show_history(members, json); };
}

} // namespace pg_ha::cli
