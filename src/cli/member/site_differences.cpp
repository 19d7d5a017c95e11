// SPDX-License-Identifier: PostgreSQL
#include "site_differences.hpp"

#include "cli/backup/other_archiver.hpp"
#include "cli/backup/repository.hpp"
#include "net/rule_match.hpp"
#include "cli/host/client_certificates.hpp"
#include "cli/host/config_text.hpp"
#include "os/files.hpp"
#include "own_address.hpp"
#include "shared_config.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

void warn_of_lines(const std::string &heading, const std::string &lines, const std::string &hint) {
    if (!lines.empty())
        std::cerr << "WARNING:  " << heading << ":" << lines << "\nHINT:  " << hint << "\n";
}

// ---- settings ----

bool is_tls_path(const std::string &name) {
    return name.starts_with("ssl_") && (name.ends_with("_file") || name.ends_with("_dir"));
}

bool names_host_file(const std::string &name) {
    return is_tls_path(name) || name == "ssl_passphrase_command" || name == "krb_server_keyfile";
}

// Each host has its own value, but a host without one silently runs nothing in a failover.
bool is_failover_action(const std::string &name) {
    return name.starts_with("pg_ha.") && (name.ends_with("_command") || name == "pg_ha.webhook_url");
}

Settings altered_settings(const LocalServer &server) {
    return values_in(os::read_text(server.directory + "/postgresql.auto.conf"));
}

// The values as the files spell them.
Settings settings_in_files(const LocalServer &server) {
    const std::optional<std::string> text = configuration_text(server.config_file);
    if (!text)
        std::cerr << "WARNING:  could not examine the files that \"" << server.config_file << "\" includes\n";
    Settings settings = altered_settings(server);
    settings.merge(values_in(text.value_or(os::read_text(server.config_file))));
    std::erase_if(settings, [](const auto &setting) { return setting.first.starts_with("include"); });
    return settings;
}

std::string shown_value(const Settings &settings, const std::string &name) {
    if (!settings.contains(name))
        return "not set";
    const bool may_be_secret = name.ends_with("_command") || name.find('.') != std::string::npos;
    return may_be_secret ? "set" : "'" + settings.at(name) + "'";
}

// Both hosts' values of the settings in which they differ.
std::string differing_values(const Settings &first, const std::string &between, const Settings &second,
                             const std::string &after) {
    Settings all = first;
    all.insert(second.begin(), second.end());
    std::string lines;
    for (const auto &[name, value] : all) {
        const bool is_equal = first.contains(name) && second.contains(name) && second.at(name) == value;
        if (is_equal || (describes_member(name) && !is_failover_action(name)) || is_tls_path(name))
            continue;
        const std::string one = shown_value(first, name);
        const std::string other = shown_value(second, name);
        lines += "\n    " + name;
        if (one != other)
            lines.append(" is ").append(one).append(between).append(other).append(after);
    }
    return lines;
}

// Returns the values that the new member's files will give.
Settings warn_of_settings(const LocalServer &host, NewServer &server, const std::string &source) {
    const auto lines = server.source.session->try_ask(
        "SELECT lower(name) AS name, setting, sourcefile FROM pg_file_settings WHERE name <> '' ORDER BY seqno");
    const Settings before = host.exists() ? settings_in_files(host) : Settings{};
    const bool keeps_files = !server.from_source();
    Settings theirs;
    Settings after = keeps_files ? before : Settings{};
    for (std::size_t row = 0; lines && row < lines->rows(); row++) {
        const std::string name = lines->text(row, "name");
        const std::string file = lines->text(row, "sourcefile");
        theirs[name] = lines->text(row, "setting");
        if (!keeps_files || file.ends_with(cluster_conf_name) ||
            (!server.options.restored && file.ends_with("/postgresql.auto.conf")))
            after[name] = theirs[name];
    }
    for (const Settings &own : {server.options.restored ? altered_settings(host) : Settings{}, server.to_write})
        for (const auto &[name, value] : own)
            after[name] = value;
    if (!lines) {
        std::cerr << "WARNING:  the role may not read pg_file_settings, so the settings were not compared\n";
        return after;
    }
    Settings replacing = after;
    std::erase_if(replacing, [&before](const auto &setting) { return !before.contains(setting.first); });
    warn_of_lines("these settings of this host lose their effect",
                  differing_values(before, ", and will be ", replacing, ""),
                  "To keep a value for some clients, use ALTER ROLE ... SET on the primary.");
    if (server.options.settings.contains("unix_socket_directories")) // the user has chosen it for this host
        theirs["unix_socket_directories"] = after["unix_socket_directories"];
    warn_of_lines("these settings will differ from those of " + source,
                  differing_values(after, " here, and ", theirs, " there"),
                  "Clients see the values of the current primary. \"pg_hactl config set\" sets one on all members.");
    return after;
}

void warn_of_other_archiver(Settings settings) {
    const std::string command = settings["archive_command"];
    if ((!is_on(settings["archive_mode"]) && settings["archive_mode"] != "always") ||
        (is_our_command(command) && settings["archive_library"].empty()))
        return;
    const std::optional<std::string> problem = test_other_archiver(command);
    if (problem && problem->empty())
        return;
    warn_of_lines("as the primary, this server will use the site's own archive_command or archive_library",
                  " " + problem.value_or("pg_ha cannot test it"),
                  "Give this host the tool's programs, configuration and storage, or let pg_ha archive with "
                  "\"pg_hactl backup setup --replace\".");
}

void warn_of_certificates(const LocalServer &host, NewServer &server, const std::string &source) {
    Session &session = *server.source.session;
    const ServerTls theirs = tls_of(session, session.conninfo().get("host"));
    if (!theirs.facts && session.value("SHOW ssl") == "on")
        std::cerr << "WARNING:  the members' login uses no TLS, so the certificates were not compared\n";
    if (!theirs.facts)
        return;
    const std::string address = server.node().peer.host;
    const bool comes_with_copy =
        !server.options.restored && !server.setting("ssl_cert_file").value_or("").starts_with('/');
    const ServerTls own =
        comes_with_copy ? tls_of(session, address) : tls_of(settings_of(server), host.directory, address);
    std::string lines;
    for (const TlsDifference &difference : tls_differences(own, theirs, source))
        lines += "\n    " + difference.text;
    warn_of_lines("this server may not serve the same TLS clients as " + source, lines,
                  "Keys are never copied. Install this host's files, name them in its configuration, and reload.");
}

// ---- login rules ----

HbaRules own_client_rules(const LocalServer &host, const std::string &role) {
    return rules_for_clients(read_all_hba_rules(host.setting("hba_file").value_or("")), role);
}

bool is_local_rule(const HbaRule &rule) { return rule.type == "local"; }

// The lines of `rules` that `others` lacks.
std::string lines_not_in(const HbaRules &rules, const HbaRules &others) {
    std::string lines;
    for (const HbaRule &rule : rules)
        if (const std::string text = rule_text(rule);
            std::ranges::count(others, text, rule_text) == 0 && lines.find(text) == std::string::npos)
            lines += "\n    " + text;
    return lines;
}

// They are not copied, because pg_hba_file_rules shows a line without its quotes, which can change its meaning.
void warn_of_missing_rules(const HbaRules &theirs, const HbaRules &own, const std::string &source) {
    warn_of_lines("this host's pg_hba.conf lacks these lines of " + source, lines_not_in(theirs, own),
                  "Copy them and reload, or they do not apply after a failover. A line with map= also needs that "
                  "map's lines in pg_ident.conf.");
}

// The members' role cannot see which lines are cluster-wide. Create makes all lines for TCP so.
void warn_of_rules(const LocalServer &host, Session &session, const std::string &role, const std::string &source) {
    const HbaRules theirs = rules_for_clients(hba_rules_of(session), role);
    const HbaRules own = own_client_rules(host, role);
    if (theirs.empty())
        return;
    HbaRules first;
    if (!session.value("SELECT current_setting('pg_ha.config_version', true)").empty() &&
        has_rules_for_other_hosts(theirs))
        std::ranges::remove_copy_if(theirs, std::back_inserter(first), is_local_rule);
    std::string hidden;
    HbaRules effective;
    for (std::size_t index = 0; index < own.size(); index++)
        if (const std::optional<RuleMatch> match = rule_preempting(first, own, index))
            hidden += "\n    " + rule_text(own[index]) + (match->is_total ? ", after: " : ", in part, after: ") +
                      rule_text(first[match->index]);
        else
            effective.push_back(own[index]);
    const char *hint = "To keep a line, add it for all members: pg_hactl config set --first --hba 'LINE'";
    warn_of_lines("these lines of this host's pg_hba.conf lose their effect if those of " + source +
                      " are cluster-wide, and so come first",
                  hidden, hint);
    warn_of_lines("these lines of pg_hba.conf will apply only on this member", lines_not_in(effective, theirs), hint);
    first.insert(first.end(), own.begin(), own.end());
    warn_of_missing_rules(theirs, first, source);
}

} // namespace

void warn_of_what_stays(const LocalServer &server, bool shares) {
    Settings settings = settings_in_files(server);
    std::string lines;
    for (const auto &[name, value] : settings)
        if (names_host_file(name) && !value.empty() && value.find("/ssl-cert-snakeoil.") == std::string::npos &&
            (shares || value.starts_with('/')))
            lines += "\n    " + name + " is " + shown_value(settings, name);
    for (const char *name : {"archive_command", "restore_command"})
        if (!is_our_command(settings[name]))
            lines += std::string("\n    the programs, configuration and storage of ") + name;
    if (shares) {
        HbaRules rules = own_client_rules(server, members_role);
        if (can_share_rules(server))
            std::erase_if(rules, std::not_fn(is_local_rule));
        const HbaRules of_debian = {{"local", {"all"}, {"postgres"}, "", "peer", {}},
                                    {"local", {"all"}, {"all"}, "", "peer", {}},
                                    {"host", {"all"}, {"all"}, "127.0.0.1/32", "scram-sha-256", {}},
                                    {"host", {"all"}, {"all"}, "::1/128", "scram-sha-256", {}}};
        lines += lines_not_in(rules, of_debian);
    }
    warn_of_lines("these are not copied to other members", lines,
                  "Provide them on each host. \"pg_hactl join --dry-run\" there lists what still differs.");
}

void warn_of_differences(const LocalServer &host, NewServer &server, const std::string &role) {
    Session &session = *server.source.session;
    const std::string source = session.conninfo().get("host");
    warn_of_other_archiver(warn_of_settings(host, server, source));
    warn_of_certificates(host, server, source);
    const std::string port = std::to_string(server.node().postgres.port);
    if (const std::string theirs = session.value("SHOW port"); port != theirs && !is_this_host(source))
        warn_of_lines("this server gets another port than " + source, " " + port + " instead of " + theirs,
                      "Put that port into the clients' host lists, or choose the same one with --port.");
    if (!server.from_source())
        warn_of_rules(host, session, role, source);
}

void warn_of_missing_tcp_rules(const LocalServer &host, const HbaRules &theirs, const std::string &source) {
    HbaRules tcp;
    std::ranges::remove_copy_if(theirs, std::back_inserter(tcp), is_local_rule);
    warn_of_missing_rules(tcp, read_hba_rules(host.setting("hba_file").value_or("")), source);
}

} // namespace pg_ha::cli
