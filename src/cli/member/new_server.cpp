// SPDX-License-Identifier: PostgreSQL
#include "new_server.hpp"

#include "cli/command/refusals.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/trial.hpp"
#include "core/recovery_parameters.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/state_file.hpp"
#include "client/failure.hpp"
#include "cli/host/host_software.hpp"
#include "net/addresses.hpp"
#include "net/client_tls.hpp"
#include "net/secret.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"
#include "own_address.hpp"

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <system_error>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

Settings settings_where(Session &server, const std::string &condition) {
    Settings settings;
    const Answer found = server.ask("SELECT name, reset_val FROM pg_catalog.pg_settings WHERE " + condition);
    for (std::size_t row = 0; row < found.rows(); row++)
        settings[found.text(row, "name")] = found.text(row, "reset_val");
    return settings;
}

void read_from_source(NewServer &server) {
    Session &source = *server.source.session;
    if (server.from_source()) {
        server.copied = settings_where(source, "name IN ('lc_messages', 'lc_monetary', 'lc_numeric', 'lc_time', 'max_worker_processes', 'pg_ha.lease_duration')"
                                               " AND source IN ('configuration file', 'session')");
        return;
    }
    std::string needed = "'shared_preload_libraries'";
    for (const char *name : recovery_parameter_names)
        needed += std::string(", '") + name + "'";
    for (const char *name : {"pg_ha.http_port", "pg_ha.http_ssl"})
        if (!server.options.settings.contains(name))
            needed += std::string(", '") + name + "'";
    if (server.options.prefers_backup)
        needed += ", 'restore_command'";
    server.cluster_wide = settings_where(source, "name IN (" + needed + ") AND sourcefile LIKE '%/" + cluster_conf_name + "'");
    for (const auto &setting : settings_where(source, std::string("context = 'postmaster' AND sourcefile LIKE '%/") + cluster_conf_name + "'"))
        if (!server.options.settings.contains(setting.first)) // or the new server would need a restart at once
            server.cluster_wide.insert(setting);
    if (server.options.restored)
        return;
    server.copied = values_in(edit_settings(source_auto_conf(source), {}));
    std::erase_if(server.copied, [](const auto &setting) { return of_one_host.contains(setting.first) || of_one_server.contains(setting.first); });
}

// Of those that were asked for, without what the file says already.
Settings settings_to_write(const NewServer &server) {
    Settings wanted = server.options.settings;
    if (const std::string name = "shared_preload_libraries"; server.cluster_wide.contains(name)) // its own value, for when the cluster resets that
        wanted[name] = with_pg_ha(overlay(server.options.settings, server.in_file)(name).value_or(""));
    if (!server.from_source())
        std::erase_if(wanted, [&server](const auto &setting) { return server.in_file(setting.first) == setting.second; });
    return wanted;
}

// Those of the cluster's rules that a server checks at its start.
void check_start_rules(const NewServer &server) {
    Session &source = *server.source.session;
    // The source has loaded it, or it would not be one; its setting is not for every role to see.
    const std::string libraries = server.setting("shared_preload_libraries").value_or(server.from_source() ? "pg_ha" : "");
    if (!lists_library(libraries, "pg_ha"))
        throw Failure("the new server's configuration does not load pg_ha",
                      "Set shared_preload_libraries = 'pg_ha' in \"" + server.config_file + "\".");
    if (!server.from_source()) {
        const std::string place = server.setting("data_directory").value_or("");
        if (!place.empty() && place != server.options.directory && place != server.config_file.substr(0, server.config_file.rfind('/')))
            throw Failure("\"" + server.config_file + "\" belongs to data directory \"" + place + "\", not \"" +
                          server.options.directory + "\"");
    }
    if (server.setting("wal_level") == "minimal")
        throw Failure("wal_level of the new server is minimal", "Set it to replica.");
    if (server.setting("hot_standby") == "off")
        throw Failure("hot_standby of the new server is off", "Set it to on.");
    for (const char *name : recovery_parameter_names) {
        const std::string theirs = source.value("SELECT pg_catalog.current_setting($1)", {name});
        const std::string own = server.setting(name).value_or(theirs);
        if (std::atoll(own.c_str()) < std::atoll(theirs.c_str()))
            throw Failure(std::string(name) + " of the new server is " + own + " and of " + source.server() + " " + theirs,
                          "A standby must not have less than its primary: raise it.");
    }
    Settings planned = server.cluster_wide;
    planned.insert(server.options.settings.begin(), server.options.settings.end());
    planned.insert(server.copied.begin(), server.copied.end());
    const std::string kept = server.options.restored ? os::read_for_edit(server.options.directory + "/postgresql.auto.conf") : "";
    try_all_settings({server.options.directory, server.config_file, edit_settings(kept, planned)}, libraries);
}

// A state directory that another server left may stay: pg_ha sees that it is not this one's and gives the
// clone a new identity.  But not under another name, and not with a rejoin that waits to be finished.
void check_state_directory(const std::string &directory, const std::string &name) {
    check_can_write(directory, hint_for_state_directory);
    if (!os::exists(directory))
        return;
    const std::string hint = "Remove it if that server is permanently lost, or set -c pg_ha.state_directory=... for the new one.";
    if (rejoin_unfinished(read_rejoin_journal(directory).phase))
        throw Failure("state directory \"" + directory + "\" belongs to a server in the middle of a rejoin", hint);
    const StateView view = read_state(directory);
    if (view.condition == StateCondition::valid && view.state.node_name != name)
        throw Failure("state directory \"" + directory + "\" belongs to node \"" + view.state.node_name + "\"", hint);
}

// Of the settings that came with the copy.
std::set<std::string> not_for_this_server(const std::string &text, const NewServer &server) {
    const Settings there = values_in(text);
    std::set<std::string> names;
    if (!server.from_source())
        names = of_one_host;
    std::string left;
    for (const auto &[name, usual] : of_one_server) {
        names.insert(name);
        const auto written = server.to_write.find(name);
        const bool differs = written == server.to_write.end() ? there.contains(name) : !there.contains(name) || there.at(name) != written->second;
        if (!server.options.settings.contains(name) && differs)
            left += (left.empty() ? "" : ", ") + name;
    }
    for (const auto &[name, value] : server.options.settings)
        names.insert(name); // its own configuration may say the same already
    if (!left.empty())
        std::cout << "  not copied, since each server has its own: " << left << std::endl;
    return names;
}

// Metrics and alerts group the servers by it.
void take_cluster_name(NewServer &server) {
    const std::string name = cluster_name_in(server.source.session->value("SELECT pg_catalog.current_setting('pg_ha.tags', true)"));
    const auto written = server.to_write.find("pg_ha.tags");
    const std::string own = written != server.to_write.end() ? written->second : server.setting("pg_ha.tags").value_or("");
    if (!name.empty() && cluster_name_in(own).empty())
        server.to_write["pg_ha.tags"] = with_cluster_name(own, name);
}

// No file of the copy has a port that the source has from PGPORT.
void take_port_of_environment(NewServer &server) {
    const Answer port = server.source.session->ask("SELECT setting FROM pg_catalog.pg_settings WHERE name = 'port' AND source = 'environment variable'");
    if (port.rows() == 1)
        server.to_write.emplace("port", port.text(0, "setting"));
}

// Adds the cluster-wide values that the first start needs where the config worker will replace them.  The server's own values
// of those settings would override them, so they move as the worker moves them.  Returns `auto_conf` without these.
std::string add_cluster_wide(FileTexts &files, const NewServer &server, const std::string &auto_conf) {
    const std::string &config = server.config_file;
    const std::string managed = parent_of(config) + "/" + cluster_conf_name, old = os::read_for_edit(managed);
    const Settings in_auto_conf = values_in(auto_conf);
    Settings own;
    std::set<std::string> names;
    for (const auto &[name, value] : server.cluster_wide) {
        names.insert(name);
        if (in_auto_conf.contains(name))
            own[name] = in_auto_conf.at(name);
    }
    const std::string with_block = with_include_block(os::read_for_edit(config), own);
    if (!std::ranges::includes(values_in(old), server.cluster_wide)) // without a version, the file counts as outdated
        files.emplace_back(managed, edit_settings(without_settings(old, {"pg_ha.config_version"}), server.cluster_wide));
    if (with_block != os::read_for_edit(config))
        files.emplace_back(config, with_block);
    return without_settings(auto_conf, names);
}

// The new server has to stream from each member that may become the primary. Only the present primary can refuse it.
void check_members_login(const NewServer &server) {
    const std::optional<std::string> login = server.setting("pg_ha.replication_conninfo");
    if (!login) {
        std::cerr << "WARNING:  the role may not see pg_ha.replication_conninfo, so it was not tried from here\n";
        return;
    }
    std::string warnings;
    for (const MemberInfo &member : server.source.members) {
        if (!member.data || member.gone)
            continue;
        Conninfo conninfo(*login);
        conninfo.set_server(member.postgres.host, std::to_string(member.postgres.port));
        try {
            Session(conninfo, Session::Kind::replication).ask("IDENTIFY_SYSTEM");
        } catch (const Failure &failure) {
            const std::string text = "the new server could not stream from \"" + member.name + "\": " + failure.what();
            if (member.primary)
                throw Failure(text, failure.hint().empty() ? "Correct pg_ha.replication_conninfo (-c pg_ha.replication_conninfo=...)." : failure.hint(),
                              failure.status());
            warnings += "WARNING:  " + text + "\n";
        }
    }
    std::cerr << warnings;
}

// What a server makes of its settings (src/server/shared/guc.cpp).
constexpr const char *path_on_source =
    "coalesce(nullif(pg_catalog.current_setting('pg_ha.secret_file'), ''),"
    " coalesce(nullif(pg_catalog.current_setting('pg_ha.state_directory'), ''),"
    " pg_catalog.current_setting('data_directory') || '.pg_ha') || '/secret')";

ClusterSecret given_secret(const std::string &file, const std::string &text) {
    try {
        return secret_from_text(!text.empty() ? text
                                : file == "-" ? os::read_limited(STDIN_FILENO, file, secret_text_bytes_max)
                                              : os::read_limited(file, secret_text_bytes_max));
    } catch (const os::TextError &error) {
        throw Failure("there is no valid cluster secret in \"" + file + "\": the text " + error.what(),
                      "Copy the file secret from the state directory of a member.");
    } catch (const std::system_error &error) {
        throw Failure("could not read the secret from \"" + file + "\": " + error.code().message());
    }
}

[[noreturn]] void tell_how_to_get_it(Session &source) {
    const auto known = source.try_ask(std::string("SELECT ") + path_on_source + " AS path");
    const std::string host = source.conninfo().get("host"), path = known ? known->text(0, "path") : "STATE_DIRECTORY/secret";
    throw Failure("role \"" + source.conninfo().get("user") + "\" may copy the data of " + source.server() +
                      ", but not read the cluster's secret, which makes a server a member",
                  "Copy it manually: ssh " + shell_argument(host) + " sudo cat " + shell_argument(shell_argument(path)) + // ssh starts a second shell
                      " | pg_hactl clone ... --secret-file=-\nOr name a superuser in --from.");
}

bool begin_alike(const std::vector<SecretKey> &a, const std::vector<SecretKey> &b) {
    return a.empty() || b.empty() ? a.empty() == b.empty() : a.front() == b.front();
}

// As far as the role may know it.
void check_cluster(Session &source, const ClusterSecret &secret, const std::string &where) {
    const auto schema = source.schema();
    const auto answer = schema ? source.try_ask("SELECT cluster_id FROM " + *schema + "ha_cluster") : std::nullopt;
    const std::string cluster = answer && answer->rows() == 1 ? answer->text(0, "cluster_id") : "";
    if (!cluster.empty() && cluster != to_string(secret.cluster))
        throw Failure("the secret in \"" + where + "\" belongs to another cluster, " + to_string(secret.cluster),
                      "Remove it if no server needs it, or correct --secret-file.");
}

NewSecret find_secret(NewServer &server) {
    const CloneOptions &options = server.options;
    Session &source = *server.source.session;
    NewSecret found;
    const std::string set = server.setting("pg_ha.secret_file").value_or("");
    found.path = set.empty() ? state_directory_of(server) + "/secret" : set;
    found.in_copy = !options.restored && found.path.starts_with(options.directory + "/");
    const std::string &given = options.secret_file, &text = options.secret;
    if (!given.empty() || !text.empty()) {
        found.to_write = given_secret(given, text);
        check_cluster(source, *found.to_write, given);
    }
    if (os::exists(found.path)) {
        const ClusterSecret present = read_secret(found.path);
        check_cluster(source, present, found.path);
        if (found.to_write && (found.to_write->cluster != present.cluster || !begin_alike(found.to_write->keys, present.keys)))
            throw Failure("there is another secret in \"" + found.path + "\"", "Remove it if no server needs it.");
        found.to_write.reset();
    } else if (!found.to_write) {
        found.to_write = ask_for_secret(source);
        if (!found.to_write && !found.in_copy)
            tell_how_to_get_it(source);
    }
    return found;
}

} // namespace

NewServer::NewServer(const CloneOptions &o, CloneSource s)
    : options(o), source(std::move(s)), config_file(o.config_file.empty() ? debian_config_file(o.directory) : o.config_file) {
    if (!config_file.empty() && !os::exists(config_file))
        throw Failure("configuration file \"" + config_file + "\" does not exist");
    const std::string inside = options.directory + "/postgresql.conf";
    if (!options.restored && !options.in_place && config_file == inside)
        config_file.clear(); // the copy brings it along
    if (options.restored && config_file.empty() && os::exists(inside))
        config_file = inside;
    in_file = settings_of(LocalServer{options.directory, config_file, ""});
    read_from_source(*this);
}

std::optional<std::string> NewServer::setting(const std::string &name) const {
    for (const auto *settings : {&cluster_wide, &options.settings, &copied})
        if (const auto found = settings->find(name); found != settings->end())
            return found->second;
    if (!config_file.empty())
        return in_file(name);
    const auto answer = source.session->try_ask("SELECT pg_catalog.current_setting($1, true) AS value", {name});
    const std::optional<std::string> value = answer ? answer->get(0, "value") : std::nullopt;
    return value && value->ends_with(self_signed_file) ? std::nullopt : value; // each server makes its own
}

// As the server does it (src/server/node/identity.cpp).
NewNode NewServer::node() const {
    std::string host = setting("pg_ha.advertise_address").value_or("");
    if (host.empty()) {
        const std::vector<std::string> addresses = split_list(setting("pg_ha.listen_addresses").value_or("localhost"));
        const bool nameless = addresses.empty() || addresses[0] == "*" || addresses[0] == "0.0.0.0" || addresses[0] == "::";
        host = nameless ? "localhost" : addresses[0];
    }
    // The copied configuration has the source's name, which is never the new server's.
    const bool named = !from_source() || options.settings.contains("pg_ha.node_name");
    return {named ? setting("pg_ha.node_name").value_or("") : "",
            {host, static_cast<std::uint16_t>(number(setting("pg_ha.port").value_or("7432")))},
            {host, static_cast<std::uint16_t>(number(setting("port").value_or("5432")))}};
}

std::optional<ClusterSecret> ask_for_secret(Session &member) {
    const auto answer = member.try_ask(std::string("SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file(") + path_on_source + "), 'hex') AS secret");
    return answer ? parse_secret(os::from_hex(answer->text(0, "secret")).value()) : std::nullopt;
}

ReadSetting settings_of(NewServer &server) {
    return [&server](const std::string &name) { return server.setting(name); };
}

std::string state_directory_of(NewServer &server) {
    const std::string set = server.setting("pg_ha.state_directory").value_or("");
    return set.empty() ? server.options.directory + ".pg_ha" : set;
}

void check_can_take_cluster_wide(const std::string &config_file) {
    for (const std::string &path : {parent_of(config_file), config_file})
        check_can_write(path, "The cluster uses the cluster-wide configuration, which each member writes there. Make that user its owner.");
}

void check_new_server(NewServer &server) {
    const NewNode node = server.node();
    server.to_write = settings_to_write(server);
    check_all({
        [&] { check_identity(node, server.source.members); },
        [&] { check_start_rules(server); },
        [&] { check_needed_files(settings_of(server), server.options.restored ? server.options.directory : ""); },
        [&] { check_state_directory(state_directory_of(server), node.name); },
        [&] { check_members_login(server); },
    });
    if (!server.options.caller_starts) { // such a caller has checked these before its own changes
        compare_software(*server.source.session);
        warn_of_own_address(settings_of(server));
        if (!server.cluster_wide.empty())
            check_can_take_cluster_wide(server.config_file);
    }
    if (server.from_source() && !server.options.restored) // its postgresql.conf comes along
        for (const auto &[name, usual] : of_one_server)
            if (!server.options.settings.contains(name) && server.setting(name).value_or(usual) != usual)
                server.to_write[name] = usual;
    if (server.from_source())
        take_port_of_environment(server);
    take_cluster_name(server);
    if (!server.options.settings.contains("pg_ha.peers"))
        if (const auto peers = peers_to_write(server.setting("pg_ha.peers").value_or(""), node, server.source.members))
            server.to_write["pg_ha.peers"] = *peers;
    server.secret = find_secret(server);
}

void write_secret(NewServer &server) {
    if (!server.secret.to_write || server.secret.in_copy)
        return;
    make_state_directory(state_directory_of(server));
    pg_ha::write_secret(server.secret.path, *server.secret.to_write);
}

void write_secret_into_copy(const NewServer &server, const std::string &copy) {
    if (!server.secret.in_copy)
        return;
    const std::string path = copy + server.secret.path.substr(server.options.directory.size());
    if (server.secret.to_write) {
        os::remove_tree(path);
        pg_ha::write_secret(path, *server.secret.to_write);
    } else if (!os::exists(path)) {
        tell_how_to_get_it(*server.source.session);
    }
}

FileTexts files_with_settings(const std::string &directory, std::string text, const NewServer &server) {
    if (!server.options.restored)
        text = without_settings(text, not_for_this_server(text, server));
    text = edit_settings(text, server.to_write);
    FileTexts files;
    if (!server.cluster_wide.empty())
        text = add_cluster_wide(files, server, text);
    files.emplace_back(directory + "/postgresql.auto.conf", text);
    files.emplace_back(directory + "/standby.signal", "");
    return files;
}

void write_settings(const std::string &directory, const NewServer &server) {
    for (const auto &[path, text] : files_with_settings(directory, os::read_for_edit(directory + "/postgresql.auto.conf"), server))
        (path == server.config_file ? write_configuration : os::write_file)(path, text);
    os::remove_tree(directory + "/recovery.signal");
}

void tell_what_is_next(NewServer &server) {
    const std::string directory = server.options.directory;
    const std::string config = server.from_source() ? directory + "/postgresql.conf" : server.config_file;
    const bool outside = !config.starts_with(directory + "/");
    if (!os::exists(config))
        std::cerr << "WARNING:  the source keeps its configuration outside its data directory, and there is none here\n"
                     "HINT:  Create a configuration file for the new server and name it when starting it.\n";
    std::cout << "\"" << directory << "\" is ready to join as \"" << server.node().name << "\". Start it with:\n    "
              << start_command(directory, outside ? config : "") << "\n";
}

} // namespace pg_ha::cli
