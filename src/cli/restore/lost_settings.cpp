// SPDX-License-Identifier: PostgreSQL
#include "lost_settings.hpp"

#include "cli/backup/site_settings.hpp"
#include "cli/command/refusals.hpp"
#include "cli/host/config_text.hpp"
#include "cli/host/host_software.hpp"
#include "cli/host/trial.hpp"
#include "cli/member/server_settings.hpp"
#include "os/files.hpp"

#include <iostream>
#include <regex>

namespace pg_ha::cli {

namespace {

const std::string restored_name = "pg_ha.restored.conf";

bool describes_lost_host(const std::string &name) {
    static const std::regex names(
        "(primary_|recovery_target|bonjour|unix_socket_|huge_page).*|[^.]*_directory|port|listen_addresses|"
        "(hba|ident|hosts|external_pid)_file|cluster_name|synchronous_standby_names|synchronized_standby_slots|"
        "recovery_min_apply_delay|"
        "pg_ha[.](node_name|.*_address(es)?|peers|state_directory|secret_file|ssl_.*|zone|voter|failover_priority)");
    return std::regex_match(name, names);
}

bool is_protocol_setting(const std::string &name) {
    return std::regex_match(name, std::regex("pg_ha[.](lease_duration|heartbeat_interval|synchronous|min_sync_standbys|"
                                             "retention_size|retention_time)"));
}

std::string names_of(const Settings &settings) {
    std::string names;
    for (const auto &[name, value] : settings)
        names += (names.empty() ? "" : ", ") + name;
    return names;
}

// Adds `group` to `accepted` if the server would start with both. Otherwise returns the cause.
std::string accept_settings(const Settings &group, Settings &accepted, const Trial &host) {
    Settings all = accepted;
    all.insert(group.begin(), group.end());
    const ReadSetting uses_tls = [](const std::string &name) {
        return name == "ssl" ? std::optional<std::string>("on") : std::nullopt;
    };
    Refusals refusals;
    if (!refusals.check([&] {
            check_needed_files(overlay(group, uses_tls), host.data_directory);
            try_postgres_settings({host.data_directory, host.config_file, edit_settings("", all)});
        }))
        return refusals.all().front().what();
    accepted = all;
    return "";
}

void add_to_file(const std::string &file, const Settings &settings, const std::string &shown_file) {
    if (settings.empty())
        return;
    write_configuration(file, os::read_for_edit(file) + "\n" + edit_settings("", settings));
    std::cout << "these settings of the backup's time return, in " << shown_file << ": " << names_of(settings) << "\n";
}

// The values can be secrets, and all users can read Debian's postgresql.conf. A new file is private.
void include_in(const std::string &config_file, const Settings &settings, const std::string &shown_config_file) {
    if (settings.empty())
        return;
    if (!os::exists(config_file))
        throw Failure("the backup has no postgresql.conf");
    const auto beside = [](const std::string &file) { return file.substr(0, file.rfind('/') + 1) + restored_name; };
    add_to_file(beside(config_file), settings, beside(shown_config_file) + " of this host alone");
    // A repeated restore moves the line to the end, so that the values override the others again.
    const std::string line = "\ninclude_if_exists '" + restored_name + "'\n";
    std::string text = os::read_for_edit(config_file);
    if (const std::size_t found = text.find(line); found != std::string::npos)
        text.erase(found, line.size() - 1);
    write_configuration(config_file, text + line);
}

} // namespace

// Each member gets the protocol settings with its copy of postgresql.auto.conf. ha_set() would refuse min_sync_standbys
// until the standbys have joined. The others must not go there, where they would override the cluster-wide
// configuration.
std::vector<std::string> return_lost_settings(const LocalServer &host, const std::string &copy) {
    if (!os::exists(copy + "/" + site_settings_name))
        return {"the backup was not taken by pg_ha 1.6 or later, so neither the values of \"pg_hactl set\", such as "
                "min_sync_standbys, return, nor those of files outside the data directory, such as max_connections"};
    const std::string config_file = host.debian.empty() ? copy + "/postgresql.conf" : host.config_file;
    const Settings present = values_in(configuration_text(config_file).value_or(os::read_text(config_file)));
    Settings protocol;
    std::map<std::string, Settings> groups;  // the TLS settings work only together
    std::map<std::string, Settings> refused; // by cause
    for (const auto &[name, value] : values_in(os::read_whole_file(copy + "/" + site_settings_name))) {
        if (is_protocol_setting(name))
            protocol[name] = value;
        else if (!present.contains(name) || present.at(name) != value)
            (describes_lost_host(name) ? refused["they describe the lost host"]
                                       : groups[name.starts_with("ssl") ? "ssl" : name])[name] = value;
    }
    Settings accepted;
    for (const auto &[key, group] : groups)
        if (const std::string cause = accept_settings(group, accepted, {copy, config_file, ""}); !cause.empty())
            refused[cause].insert(group.begin(), group.end());
    add_to_file(copy + "/postgresql.auto.conf", protocol, "postgresql.auto.conf");
    Refusals unwritten;
    if (!unwritten.check([&] { include_in(config_file, accepted, host.config_file); }))
        refused[unwritten.all().front().what()] = accepted;
    std::vector<std::string> warnings;
    warnings.reserve(refused.size());
    for (const auto &[cause, settings] : refused)
        warnings.push_back("these settings of \"" + host.directory + "/" + site_settings_name +
                           "\" do not return: " + names_of(settings) + ": " + cause);
    return warnings;
}

} // namespace pg_ha::cli
