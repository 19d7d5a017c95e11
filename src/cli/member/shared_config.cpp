// SPDX-License-Identifier: PostgreSQL
#include "shared_config.hpp"

#include "cli/host/reach.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "member_traces.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "server_settings.hpp"

#include <algorithm>
#include <iostream>
#include <regex>
#include <sstream>

namespace pg_ha::cli {

namespace {

// Leaves out defaults, and postgresql.auto.conf, which a clone brings along. A role's or a database's own value hides
// that of the file from pg_settings.
constexpr const char *changed_settings =
    "SELECT f.name, f.setting FROM (SELECT DISTINCT ON (1) lower(name) AS name, setting, sourcefile"
    "  FROM pg_file_settings WHERE name IS NOT NULL ORDER BY 1, seqno DESC) f"
    " LEFT JOIN pg_settings s ON lower(s.name) = f.name"
    " WHERE f.sourcefile NOT LIKE '%/postgresql.auto.conf' AND ((s.reset_val = s.boot_val) IS NOT TRUE"
    "  OR f.name IN (SELECT lower(split_part(unnest(setconfig), '=', 1)) FROM pg_db_role_setting))";

// PostgreSQL reads both patterns.
constexpr const char *settings_of_member =
    "(pg_ha[.]|primary_|recovery_target|bonjour).*|data_directory|(config|hba|ident|external_pid)_file|"
    "listen_addresses|port|cluster_name|syslog_ident|dynamic_shared_memory_type|"
    "synchronous_standby_names|synchronized_standby_slots|shared_preload_libraries|"
    "max_(connections|worker_processes|wal_senders|prepared_transactions|locks_per_transaction)";
constexpr const char *settings_of_host = "ssl|lc_messages|huge_page.*|recovery_min_apply_delay|unix_socket_.*|"
                                         "ssl_passphrase.*|[^.]*(file|_dir|_directory)";

// Stores all that the cluster accepts. These steps follow the declaration of `entries`. An entry is a line of
// postgresql.conf, and an empty one stands for the rules. The code P0T00 rolls a successful trial back.
// Without a worker slot, nothing could be shared, so that error ends the call.
constexpr const char *steps_of_sharing = R"(
    hba bytea := decode(current_setting('pg_ha_share.hba'), 'hex');
    ident bytea := decode(current_setting('pg_ha_share.ident'), 'hex');
    store text := (SELECT 'SELECT ' || extnamespace::regnamespace::text || '.ha_config_replace($1,'
        || ' convert_from($2, ''SQL_ASCII''), convert_from($3, ''SQL_ASCII''))'
        FROM pg_extension WHERE extname = 'pg_ha');
    advice text := 'Put that into each member''s own files.';
    entry text;
BEGIN
    FOR attempt IN 1..2 LOOP
        BEGIN
            EXECUTE store USING array_to_string(entries, chr(10)), hba, ident;
            RAISE NOTICE 'from now on, change these with "pg_hactl config" or ha_config_set(): %', concat_ws(', ',
                CASE WHEN hba <> '' THEN 'the TCP lines of pg_hba.conf' END,
                (SELECT string_agg(split_part(e, ' ', 1), ', ') FROM unnest(entries) e));
            RETURN;
        EXCEPTION
            WHEN configuration_limit_exceeded THEN RAISE;
            WHEN OTHERS THEN IF attempt = 2 THEN
                RAISE WARNING 'the other members will not get this server''s configuration: %', SQLERRM
                    USING HINT = advice;
                RETURN;
            END IF;
        END;
        FOREACH entry IN ARRAY array_append(entries, '') LOOP
            BEGIN
                EXECUTE store USING entry, CASE WHEN entry = '' THEN hba ELSE '' END,
                    CASE WHEN entry = '' THEN ident ELSE '' END;
                RAISE SQLSTATE 'P0T00';
            EXCEPTION
                WHEN SQLSTATE 'P0T00' THEN NULL;
                WHEN OTHERS THEN
                    RAISE WARNING 'the other members will not get %: %',
                        coalesce(nullif(split_part(entry, ' ', 1), ''), 'the lines of pg_hba.conf'), SQLERRM
                        USING HINT = advice;
                    entries := array_remove(entries, entry);
                    IF entry = '' THEN hba := ''; ident := ''; END IF;
            END;
        END LOOP;
    END LOOP;
END)";

std::string set_in_transaction(const std::string &name, const std::string &text) {
    const std::vector<unsigned char> bytes(text.begin(), text.end());
    return "set_config('pg_ha_share." + name + "', '" + os::to_hex(bytes) + "', true)";
}

struct SharedContent {
    std::string hba{};
    std::string ident{};
};

// Without blank lines and comments, and with continued lines joined.
std::vector<std::string> rule_lines(const std::string &text) {
    std::istringstream in(std::regex_replace(text, std::regex(R"(\\\r?\n|\r)"), ""));
    std::vector<std::string> lines;
    for (std::string line; std::getline(in, line);) {
        bool quoted = false;
        std::size_t end = 0;
        for (; end < line.size() && (quoted || line[end] != '#'); end++)
            quoted = quoted != (line[end] == '"');
        line.erase(end);
        if (const std::size_t first = line.find_first_not_of(" \t"); first != std::string::npos)
            lines.push_back(line.substr(first, line.find_last_not_of(" \t") + 1 - first));
    }
    return lines;
}

// The lines go above the server's own. So they are all its lines for TCP, or another one might match first.
// Returns false if they include other files.
bool read_rules(const LocalServer &server, SharedContent &content) {
    const auto lines_of = [&server](const char *setting) {
        return rule_lines(without_member_rules(os::read_for_edit(server.setting(setting).value_or(""))));
    };
    std::string hba;
    std::string ident;
    for (const std::string &line : lines_of("hba_file"))
        if (!line.starts_with("local"))
            hba += line + "\n";
    if (hba.find("map=") != std::string::npos)
        for (const std::string &line : lines_of("ident_file"))
            ident += line + "\n";
    if (std::regex_search("\n" + hba + ident, std::regex(R"(\ninclude(_dir|_if_exists)?\s|[\s,]@)")))
        return false;
    content.hba = hba;
    content.ident = ident;
    return true;
}

void copy_configuration(const LocalServer &server) {
    Session session = superuser_session(server);
    const std::string statements = statements_for_sharing(server);
    const std::size_t second = statements.find('\n');
    session.ask("BEGIN");
    session.ask(statements.substr(0, second));
    session.run(statements.substr(second), {});
    session.ask("COMMIT");
    wait_for_shared_configuration(session);
}

// An older extension has no cluster-wide configuration.
bool is_alone_and_unconfigured(Session &member, bool counts_as_alone) {
    const std::string schema = member.required_schema();
    const auto found =
        member.try_ask("SELECT FROM " + schema + "ha_cluster WHERE " + (counts_as_alone ? "" : "members = 1 AND ") +
                       "NOT EXISTS (" + "SELECT FROM " + schema + "ha_config_history WHERE version > 0)");
    return found && found->rows() == 1;
}

} // namespace

bool describes_member(const std::string &name) {
    static const std::regex names(settings_of_member);
    return std::regex_match(name, names);
}

bool has_configuration_outside(const LocalServer &server) {
    const std::string inside = server.directory + "/";
    return !server.config_file.starts_with(inside) || !server.setting("hba_file").value_or(inside).starts_with(inside);
}

bool has_rules_for_other_hosts(const HbaRules &rules) {
    return std::ranges::any_of(rules_for_clients(rules, members_role), [](const HbaRule &rule) {
        return rule.type != "local" && !is_loopback(rule.address.substr(0, rule.address.find('/')));
    });
}

bool can_share_rules(const LocalServer &server) {
    SharedContent content;
    return has_rules_for_other_hosts(read_hba_rules(server.setting("hba_file").value_or(""))) &&
           read_rules(server, content);
}

void share_configuration(const Steps &steps, const LocalServer &server, bool is_promoted) {
    if (!has_configuration_outside(server))
        return;
    if (is_running(server))
        if (Session session = superuser_session(server);
            is_member(session) && !is_alone_and_unconfigured(session, is_promoted))
            return;
    steps.take("copy its settings and login rules into the cluster-wide configuration",
               [&server] { copy_configuration(server); });
}

std::string statements_for_sharing(const LocalServer &server) {
    SharedContent content;
    if (can_share_rules(server))
        read_rules(server, content);
    const std::string entry =
        "name || ' = ' || chr(39) || replace(replace(setting, chr(92), repeat(chr(92), 2)), chr(39), "
        "repeat(chr(39), 2)) || chr(39)";
    // The rules may contain passwords, and the log quotes the statement that has raised a warning.
    return "SELECT " + set_in_transaction("hba", content.hba) + ", " + set_in_transaction("ident", content.ident) +
           "\nDO $share$ DECLARE entries text[] := ARRAY(SELECT " + entry + " FROM (" + changed_settings +
           ") c WHERE name !~ '^(" + settings_of_member + "|" + settings_of_host + ")$' ORDER BY name);" +
           steps_of_sharing + " $share$";
}

void wait_for_shared_configuration(Session &member) {
    const std::string query = "SELECT FROM " + member.required_schema() +
                              "ha_config_members WHERE member = current_setting('pg_ha.node_name')"
                              " AND NOT up_to_date AND NOT delayed AND problem IS NULL";
    (void)poll_until(std::chrono::seconds(30), [&] {
        const auto waiting = member.try_ask(query);
        return !waiting || waiting->rows() == 0;
    });
}

} // namespace pg_ha::cli
