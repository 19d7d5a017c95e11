// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl set, and config set, reset and undo. Each command is one change, which is stored whole or not at all.
#include "change.hpp"
#include "cli/cluster/connection_option.hpp"
#include "cli/host/assignment.hpp"
#include "client/failure.hpp"
#include "os/login_rules.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr int attempts_beside_other_changes = 5;
constexpr std::chrono::seconds record_timeout{20};

struct SetOptions {
    Conninfo conninfo;
    bool resets = false;
    std::vector<Assignment> settings; // without values for a reset
    std::vector<std::string> hba;
    std::vector<std::string> ident;
    bool first = false;
};

// ---- settings ----

// The name under which ha_set() knows this setting, or an empty string.
std::string name_in_ha_settings(Cluster &cluster, const std::string &name) {
    Connection member = cluster.connect();
    const Answer found = member.session.ask("SELECT name FROM " + member.schema +
                                                "ha_settings WHERE pg_catalog.lower($1 COLLATE pg_catalog.\"C\")"
                                                " IN (name, 'pg_ha.' || name)",
                                            {name});
    return found.text(0, "name");
}

// The members agree on these settings by their own protocol, so no transaction can include one.
int set_protocol_setting(Cluster &cluster, const SetOptions &options, const std::string &name) {
    if (options.resets)
        throw Failure("pg_ha." + name + " cannot be reset, because all members must have the same value",
                      "Set the value that you want. \"pg_hactl set\" shows the current one.");
    if (options.settings.size() > 1)
        throw Failure("pg_ha." + name + " cannot be changed together with other settings",
                      "Set it with a command of its own. Nothing has been changed.");
    Connection primary = cluster.primary();
    // ha_set() records the change itself, unless the cluster-wide configuration is unused, or the server is of 1.6.
    const bool records_itself =
        primary.session.value("SELECT pg_catalog.current_setting('pg_ha.config_version') <> ''"
                              " AND pg_catalog.current_setting('pg_ha.own_settings', true) IS NOT NULL") == "t";
    // The column "own" has what a default amounts to today, which an undo must not make permanent.
    const std::string query = "SELECT coalesce(value, pg_catalog.current_setting('pg_ha.' || name)) FROM " +
                              primary.schema + "ha_settings WHERE name = $1";
    const std::string before = primary.session.value(query, {name});
    const std::string result = cluster.call(primary, "set", {name, options.settings.front().value}).text(0, "result");
    // The change comes first and needs no commit, because it may be what unblocks commits.
    try {
        primary.session.set_answer_timeout(record_timeout);
        if (const std::string after = primary.session.value(query, {name}); after != before && !records_itself)
            cluster.call(primary, "config_record", {name, before, after});
    } catch (const Failure &failure) {
        std::cerr << "WARNING:  the change may be missing from the history: " << failure.what()
                  << "\nHINT:  Instead of \"config undo\", revert it with: pg_hactl set " << name << "=" << before
                  << "\n";
    }
    std::cout << result << std::endl;
    return exit_done;
}

int run_set(const SetOptions &options) {
    Cluster cluster(options.conninfo);
    if (!options.settings.empty()) {
        const std::string &name = options.settings.front().name;
        return set_protocol_setting(cluster, options, name.substr(name.starts_with("pg_ha.") ? name.find('.') + 1 : 0));
    }
    Connection primary = cluster.primary();
    const Answer answer =
        primary.session.ask("SELECT name, coalesce(value, own) AS value FROM " + primary.schema + "ha_settings");
    for (std::size_t row = 0; row < answer.rows(); row++)
        std::cout << answer.text(row, "name") << " = " << answer.text(row, "value") << "\n";
    return exit_done;
}

int change_settings(const SetOptions &options) {
    Cluster cluster(options.conninfo);
    Parameters items;
    Intent intent;
    for (const Assignment &setting : options.settings) {
        if (const std::string name = name_in_ha_settings(cluster, setting.name); !name.empty())
            return set_protocol_setting(cluster, options, name);
        intent.settings.insert(os::lower_case(setting.name)); // PostgreSQL ignores the case of a name
        items.emplace_back(setting.name);
        if (!options.resets)
            items.emplace_back(setting.value);
    }
    const ConfigVersion before = current_config(cluster);
    const std::string version =
        store_config(cluster, options.resets ? "config_reset" : "config_set", {text_array(items)});
    return report_change(cluster, before, version, intent);
}

// ---- lines of pg_hba.conf and pg_ident.conf ----

// A missing line is an error, because the login that it was meant to remove may still work.
std::string changed_rules(std::string rules, const std::vector<std::string> &lines, const SetOptions &options,
                          const std::string &file) {
    if (!options.resets)
        return os::with_rules(rules, lines, options.first);
    for (const std::string &line : lines) {
        const std::optional<std::string> rest = os::without_rule(rules, line);
        if (!rest)
            throw Failure(
                "the cluster's part of " + file + " has no line \"" += line + "\"",
                "\"pg_hactl config show\" lists its lines. Remove a member's own line in that member's file.");
        rules = *rest;
    }
    return rules;
}

int change_rules(const SetOptions &options) {
    Cluster cluster(options.conninfo);
    const Intent intent = options.resets
                              ? Intent{.removed_hba = options.hba, .removed_ident = options.ident, .revokes = true}
                              : Intent{.added_hba = options.hba};
    for (int attempt = 1;; attempt++) {
        const ConfigVersion before = current_config(cluster);
        const ConfigParts parts{
            .hba = changed_rules(before.parts.hba.value_or(""), options.hba, options, "pg_hba.conf"),
            .ident = changed_rules(before.parts.ident.value_or(""), options.ident, options, "pg_ident.conf")};
        try {
            return report_change(cluster, before, replace_config(cluster, before, parts), intent);
        } catch (const Failure &failure) {
            if (failure.sqlstate() != sqlstate::serialization_failure || attempt == attempts_beside_other_changes)
                throw;
        }
    }
}

Action checked_change(const CommandLine &line, SetOptions options, const std::string &conninfo) {
    const bool has_rules = !options.hba.empty() || !options.ident.empty();
    if (has_rules == !options.settings.empty())
        line.misuse(has_rules ? "change settings and lines with separate commands"
                              : "name a setting, or give --hba or --ident");
    if (options.first && !has_rules)
        line.misuse("--first needs --hba or --ident");
    for (auto *rules : {&options.hba, &options.ident})
        for (std::string &rule : *rules) {
            rule = std::string(os::trim_blanks(without_line_end(rule)));
            if (!options.resets)
                refuse_invisible_characters(rule, "the line");
            if (os::normalized_rule(rule).empty() || rule.find_first_of("\r\n") != std::string::npos)
                line.misuse("--hba and --ident each take one line that is not a comment");
        }
    options.conninfo = Conninfo(conninfo);
    return [options = std::move(options), has_rules] {
        return has_rules ? change_rules(options) : change_settings(options);
    };
}

} // namespace

Action set_command(CommandLine &line) {
    SetOptions options;
    std::string conninfo;
    std::string assignment;
    line.operand("name", assignment);
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = "pg_hactl set changes a protocol setting of pg_ha, such as lease_duration=3s. Without\n"
                       "an argument it shows all of these settings.\n" +
                       std::string(privileges_help),
        .usage = {"[-d CONNINFO] [NAME=VALUE]"},
        .exit_status = order_exit_status,
    });
    if (!assignment.empty() && assignment.find('=') == std::string::npos)
        line.misuse("write NAME=VALUE, such as lease_duration=3s");
    if (!assignment.empty())
        options.settings = {parse_assignment(assignment)};
    return with_members(run_set, options, conninfo);
}

Action config_set_command(CommandLine &line) {
    SetOptions options;
    std::string conninfo;
    std::vector<std::string> assignments;
    line.operands("setting", assignments);
    line.option("hba", "LINE", options.hba, "add this line to pg_hba.conf; can be repeated");
    line.option("ident", "LINE", options.ident, "add this line to pg_ident.conf; can be repeated");
    line.flag("first", options.first, "put the lines before the cluster's other lines instead of after them");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = "pg_hactl config set changes settings, or adds lines to pg_hba.conf and pg_ident.conf, on all\n"
                       "members. Every live member validates the change first. The command waits until the change is\n"
                       "in effect, and lists the members that need a restart.",
        .usage = {"NAME=VALUE... [-d CONNINFO]", "--hba 'host app app 10.0.0.0/24 scram-sha-256' [--first]"},
        .exit_status = change_exit_status,
    });
    for (const std::string &text : assignments)
        options.settings.push_back(parse_assignment(text));
    return checked_change(line, std::move(options), conninfo);
}

Action config_reset_command(CommandLine &line) {
    SetOptions options;
    options.resets = true;
    std::string conninfo;
    std::vector<std::string> names;
    line.operands("setting", names);
    line.option("hba", "LINE", options.hba, "remove this line from pg_hba.conf; can be repeated");
    line.option("ident", "LINE", options.ident, "remove this line from pg_ident.conf; can be repeated");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description =
            "pg_hactl config reset removes settings or lines that \"pg_hactl config\" has added. Each member\n"
            "returns to the value in its own files.",
        .usage = {"NAME... [-d CONNINFO]", "--hba 'host app app 10.0.0.0/24 scram-sha-256'"},
        .exit_status = change_exit_status,
    });
    for (const std::string &name : names) {
        if (name.find('=') != std::string::npos)
            line.misuse("give only the name, without a value: \"" + name + "\"");
        options.settings.push_back({std::string(os::trim_blanks(name)), ""});
    }
    return checked_change(line, std::move(options), conninfo);
}

Action config_undo_command(CommandLine &line) {
    std::string conninfo;
    std::string target;
    line.option("to-version", "NUMBER", target, "return to this version; 0 is the empty configuration");
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.parse({
        .description = "pg_hactl config undo reverts the last change of the cluster-wide configuration, as a new\n"
                       "version. Run it again to revert the change before that.",
        .usage = {"[--to-version NUMBER] [-d CONNINFO]"},
        .exit_status = change_exit_status,
    });
    std::optional<std::string> version;
    if (line.given("to-version"))
        version = target;
    if (version && (target.empty() || target.find_first_not_of("0123456789") != std::string::npos))
        line.misuse("--to-version takes a number from \"pg_hactl config history\"");
    return [members = Conninfo(conninfo), version] {
        Cluster cluster(members);
        const ConfigVersion before = current_config(cluster);
        return report_change(cluster, before, store_config(cluster, "config_undo", {version}), std::nullopt, true);
    };
}

} // namespace pg_ha::cli
