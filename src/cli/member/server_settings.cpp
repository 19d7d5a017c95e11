// SPDX-License-Identifier: PostgreSQL
#include "server_settings.hpp"

#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/reach.hpp"
#include "cli/host/trial.hpp"
#include "core/address_text.hpp"
#include "core/recovery_parameters.hpp"
#include "client/failure.hpp"
#include "net/addresses.hpp"
#include "net/client_tls.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <cstdlib>
#include <sstream>
#include <utility>

namespace pg_ha::cli {

namespace {

const std::set<std::string> managed_by_pg_ha = {"primary_conninfo", "primary_slot_name", "recovery_target_action", "recovery_target_inclusive"};

std::string lower(std::string text) {
    for (char &c : text)
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    return text;
}

std::string name_in(const std::string &line) {
    const std::size_t begin = line.find_first_not_of(" \t");
    if (begin == std::string::npos || line[begin] == '#')
        return "";
    return lower(line.substr(begin, line.find_first_of(" \t=", begin) - begin));
}

std::string quoted(const std::string &value) {
    std::string text = "'";
    for (const char c : value) {
        if (c == '\'' || c == '\\')
            text += c;
        text += c;
    }
    return text + "'";
}

bool name_fits(const std::string &name) {
    return !name.empty() && name.size() <= 63 && name[0] != '_' && name[0] != '-' &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") == std::string::npos;
}

std::uint16_t port_of(const std::optional<std::string> &text, std::uint16_t otherwise) {
    return text ? static_cast<std::uint16_t>(std::strtoul(text->c_str(), nullptr, 10)) : otherwise;
}

std::string value_in(const std::string &line) {
    const std::size_t after_name = line.find_first_of(" \t=", line.find_first_not_of(" \t"));
    std::size_t at = line.find_first_not_of(" \t=", after_name);
    if (at == std::string::npos)
        return "";
    if (line[at] != '\'')
        return line.substr(at, line.find_first_of(" \t\r#", at) - at);
    std::string value;
    while (++at < line.size() && (line[at] != '\'' || line[at + 1] == '\''))
        value += line[line[at] == '\'' || line[at] == '\\' ? ++at : at];
    return value;
}

std::map<std::string, std::string> settings_where(Session &server, const std::string &condition) {
    std::map<std::string, std::string> settings;
    const Answer found = server.ask("SELECT name, reset_val FROM pg_catalog.pg_settings WHERE " + condition);
    for (std::size_t row = 0; row < found.rows(); row++)
        settings[found.text(row, "name")] = found.text(row, "reset_val");
    return settings;
}

} // namespace

std::string from_hexadecimal(const std::string &digits) {
    std::string bytes;
    for (std::size_t at = 0; at < digits.size(); at += 2)
        bytes += static_cast<char>(std::stoi(digits.substr(at, 2), nullptr, 16));
    return bytes;
}

// The file need not be valid in any encoding.
std::string source_auto_conf(Session &server) {
    const auto file = server.try_ask("SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file('postgresql.auto.conf'), 'hex') AS digits");
    return file ? from_hexadecimal(file->text(0, "digits")) : "";
}

std::string without_settings(const std::string &text, const std::set<std::string> &names) {
    std::string result;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);)
        if (!names.contains(name_in(line)))
            result += line + "\n";
    return result;
}

std::map<std::string, std::string> values_in(const std::string &text) {
    std::map<std::string, std::string> values;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);)
        if (const std::string name = name_in(line); !name.empty() && name != "\r")
            values[name] = value_in(line);
    return values;
}

std::string edit_settings(const std::string &text, const std::map<std::string, std::string> &set) {
    std::set<std::string> replaced = managed_by_pg_ha;
    replaced.insert(recovery_targets.begin(), recovery_targets.end());
    for (const auto &[name, value] : set)
        replaced.insert(lower(name));
    std::string result = without_settings(text, replaced);
    for (const auto &[name, value] : set)
        result += name + " = " + quoted(value) + "\n";
    return result;
}

// The markers are those of src/server/config/blocks.cpp, which verifies the checksum only in files of rules.
std::string with_include_block(std::string text, const std::map<std::string, std::string> &own) {
    const std::string begin_marker = "# BEGIN pg_ha ", end_marker = "# END pg_ha";
    const auto find_line = [&text](const std::string &start) { return ("\n" + text).find("\n" + start); };
    if (find_line(begin_marker) == std::string::npos && find_line(end_marker) == std::string::npos)
        text += (text.empty() || text.ends_with('\n') ? "" : "\n") + begin_marker + "00000000 (do not edit; use \"pg_hactl config\")\n" + end_marker + "\n";
    const std::size_t begin = find_line(begin_marker), end = find_line(end_marker);
    if (end == std::string::npos || begin > end)
        throw Failure("the markers of pg_ha in postgresql.conf are damaged", "Remove the markers and the lines between them.");
    const std::size_t body = text.find('\n', begin) + 1;
    const std::string lines = edit_settings(without_settings(text.substr(body, end - body), {"include_if_exists"}), own);
    return text.replace(body, end - body, lines + "include_if_exists = '" + cluster_conf_name + "'\n");
}

void check_identity(const NewNode &node, const std::vector<MemberInfo> &members) {
    if (node.name.empty())
        throw Failure("the new server has no name", "Give it one with --node-name.");
    if (!name_fits(node.name))
        throw Failure("\"" + node.name + "\" is not a valid server name",
                      "Use 1 to 63 of a-z, 0-9, _ and -, starting with a letter or digit.");
    bool all_local = true;
    for (const MemberInfo &member : members) {
        all_local = all_local && is_loopback(member.peer.host);
        if (member.gone && member.name == node.name && member.peer != node.peer)
            throw Failure("the cluster has a member \"" + node.name + "\", which is unreachable, at " + address_text(member.peer) +
                              ", and the new server would be at " + address_text(node.peer),
                          "If that member is permanently lost, run \"pg_hactl remove " + node.name + "\" first.");
        if (member.gone)
            continue;
        if (member.name == node.name)
            throw Failure("the cluster has a member \"" + node.name + "\" already, at " + address_text(member.peer),
                          "Choose another --node-name, or stop that server if this one is to replace it.");
        if (member.peer == node.peer)
            throw Failure("the new server would advertise the address " + address_text(node.peer) +
                              ", where member \"" + member.name + "\" is",
                          "Set --advertise-address to this host, or --peer-port if both servers share a host.");
        if (member.data && member.postgres == node.postgres)
            throw Failure("the new server would listen at " + address_text(node.postgres) + ", where member \"" +
                              member.name + "\" is",
                          "Set --advertise-address to this host, or --port if both servers share a host.");
    }
    if (is_loopback(node.peer.host) && !all_local)
        throw Failure("the new server would advertise the address \"" + node.peer.host + "\"",
                      "Set --advertise-address to a name or an address of this host that the others can reach.");
}

std::optional<std::string> peers_to_write(const std::string &present, const NewNode &node,
                                          const std::vector<MemberInfo> &members) {
    std::vector<Endpoint> wanted;
    for (const MemberInfo &member : members)
        if (member.name != node.name)
            wanted.push_back(member.peer);
    wanted.push_back(node.peer);
    std::vector<Endpoint> peers = parse_peers(present, 7432).value_or(std::vector<Endpoint>{});
    const std::size_t before = peers.size();
    for (const Endpoint &endpoint : wanted)
        if (std::find(peers.begin(), peers.end(), endpoint) == peers.end())
            peers.push_back(endpoint);
    if (peers.size() == before)
        return std::nullopt;
    std::string list;
    for (const Endpoint &endpoint : peers)
        list += (list.empty() ? "" : ", ") + address_text(endpoint);
    return list;
}

NewSettings::NewSettings(const CloneOptions &options, Session &source)
    : options_(options),
      config_file_(options.config_file.empty() ? debian_config_file(options.directory) : options.config_file),
      source_(source) {
    if (!config_file_.empty() && !os::exists(config_file_))
        throw Failure("configuration file \"" + config_file_ + "\" does not exist");
    const std::string inside = options.directory + "/postgresql.conf";
    if (!options.restored && !options.in_place && config_file_ == inside)
        config_file_.clear(); // the copy brings it along
    if (options.restored && config_file_.empty() && os::exists(inside))
        config_file_ = inside;
    in_file_ = settings_of(LocalServer{options.directory, config_file_, ""});
    read_from_source();
}

void NewSettings::read_from_source() {
    if (from_source()) {
        copied_ = settings_where(source_, "name IN ('lc_messages', 'lc_monetary', 'lc_numeric', 'lc_time', 'max_worker_processes', 'pg_ha.lease_duration')"
                                          " AND source IN ('configuration file', 'session')");
        return;
    }
    std::string needed = "'shared_preload_libraries'";
    for (const char *name : recovery_parameter_names)
        needed += std::string(", '") + name + "'";
    for (const char *name : {"pg_ha.http_port", "pg_ha.http_ssl"})
        if (!options_.settings.contains(name))
            needed += std::string(", '") + name + "'";
    if (options_.prefers_backup)
        needed += ", 'restore_command'";
    cluster_wide_ = settings_where(source_, "name IN (" + needed + ") AND sourcefile LIKE '%/" + cluster_conf_name + "'");
    for (const auto &setting : settings_where(source_, std::string("context = 'postmaster' AND sourcefile LIKE '%/") + cluster_conf_name + "'"))
        if (!options_.settings.contains(setting.first)) // or the new server would need a restart at once
            cluster_wide_.insert(setting);
    if (options_.restored)
        return;
    copied_ = values_in(edit_settings(source_auto_conf(source_), {}));
    std::erase_if(copied_, [](const auto &setting) { return of_one_host.contains(setting.first) || of_one_server.contains(setting.first); });
}

std::optional<std::string> NewSettings::get(const std::string &name) {
    for (const auto *settings : {&std::as_const(cluster_wide_), &options_.settings, &std::as_const(copied_)})
        if (const auto found = settings->find(name); found != settings->end())
            return found->second;
    if (!config_file_.empty())
        return in_file_(name);
    const auto answer = source_.try_ask("SELECT pg_catalog.current_setting($1, true) AS value", {name});
    const std::optional<std::string> value = answer ? answer->get(0, "value") : std::nullopt;
    return value && value->ends_with(self_signed_file) ? std::nullopt : value; // each server makes its own
}

std::map<std::string, std::string> NewSettings::to_write() {
    std::map<std::string, std::string> wanted = options_.settings;
    if (const std::string name = "shared_preload_libraries"; cluster_wide_.contains(name)) // its own value, for when the cluster resets that
        wanted[name] = with_pg_ha(overlay(options_.settings, in_file_)(name).value_or(""));
    if (!from_source())
        std::erase_if(wanted, [this](const auto &setting) { return in_file_(setting.first) == setting.second; });
    return wanted;
}

// As the server does it (src/server/node/identity.cpp).
NewNode NewSettings::node() {
    std::string host = get("pg_ha.advertise_address").value_or("");
    if (host.empty()) {
        const std::vector<std::string> addresses = split_list(get("pg_ha.listen_addresses").value_or("localhost"));
        const bool nameless = addresses.empty() || addresses[0] == "*" || addresses[0] == "0.0.0.0" || addresses[0] == "::";
        host = nameless ? "localhost" : addresses[0];
    }
    // The copied configuration has the source's name, which is never the new server's.
    const bool named = !from_source() || options_.settings.contains("pg_ha.node_name");
    return {named ? get("pg_ha.node_name").value_or("") : "",
            {host, port_of(get("pg_ha.port"), 7432)},
            {host, port_of(get("port"), 5432)}};
}

void NewSettings::check() {
    // The source has loaded it, or it would not be one; its setting is not for every role to see.
    const std::string libraries = get("shared_preload_libraries").value_or(from_source() ? "pg_ha" : "");
    if (!lists_library(libraries, "pg_ha"))
        throw Failure("the new server's configuration does not load pg_ha",
                      "Set shared_preload_libraries = 'pg_ha' in \"" + config_file_ + "\".");
    if (!from_source()) {
        const std::string place = get("data_directory").value_or("");
        if (!place.empty() && place != options_.directory && place != config_file_.substr(0, config_file_.rfind('/')))
            throw Failure("\"" + config_file_ + "\" belongs to data directory \"" + place + "\", not \"" +
                          options_.directory + "\"");
    }
    if (get("wal_level") == "minimal")
        throw Failure("wal_level of the new server is minimal", "Set it to replica.");
    if (get("hot_standby") == "off")
        throw Failure("hot_standby of the new server is off", "Set it to on.");
    for (const char *name : recovery_parameter_names) {
        const std::string theirs = source_.value("SELECT pg_catalog.current_setting($1)", {name});
        const std::string own = get(name).value_or(theirs);
        if (std::atoll(own.c_str()) < std::atoll(theirs.c_str()))
            throw Failure(std::string(name) + " of the new server is " + own + " and of " + source_.server() + " " + theirs,
                          "A standby must not have less than its primary: raise it.");
    }
    std::map<std::string, std::string> planned = cluster_wide_;
    planned.insert(options_.settings.begin(), options_.settings.end());
    planned.insert(copied_.begin(), copied_.end());
    const std::string kept = options_.restored ? os::read_for_edit(options_.directory + "/postgresql.auto.conf") : "";
    try_all_settings({options_.directory, config_file_, edit_settings(kept, planned)}, libraries);
}

} // namespace pg_ha::cli
