// SPDX-License-Identifier: PostgreSQL
#include "member_settings.hpp"

#include "driver/password_file.hpp"
#include "driver/state_file.hpp"
#include "client/failure.hpp"
#include "hba_rules.hpp"
#include "libraries.hpp"
#include "net/addresses.hpp"
#include "os/files.hpp"
#include "client/session.hpp"
#include "reach.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <regex>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr int few = 5;             // two members and a clone need more
constexpr int default_workers = 8; // max_worker_processes

// It listens on this host only, although it advertises another address.
bool needs_wider_listening(const std::string &listens, const std::string &advertised) {
    const std::vector<std::string> hosts = path_entries(listens);
    const auto is_advertised = [&](const std::string &host) { return host == advertised || (host == "localhost" && advertised == "127.0.0.1"); };
    return std::ranges::all_of(hosts, is_loopback) && std::ranges::none_of(hosts, is_advertised);
}

bool is_cluster_name_tag(const std::string &tag) { return std::regex_search(tag, std::regex("^scope\\s*=")); }

} // namespace

ReadSetting settings_of(const LocalServer &server) {
    return [server, known = std::make_shared<std::map<std::string, std::optional<std::string>>>()](const std::string &name) {
        const auto found = known->find(name);
        return found != known->end() ? found->second : (*known)[name] = server.setting(name);
    };
}

ReadSetting overlay(const Settings &first, ReadSetting then) {
    return [&first, then = std::move(then)](const std::string &name) {
        const auto found = first.find(name);
        return found == first.end() ? then(name) : found->second;
    };
}

bool is_on(const std::string &value) { return std::regex_match(value, std::regex("on|1|t|tr|tru|true|y|ye|yes", std::regex::icase)); }

std::string cluster_name_in(const std::string &tags) {
    for (const std::string &tag : split_list(tags))
        if (is_cluster_name_tag(tag))
            return tag.substr(std::min(tag.find_first_not_of(" \t", tag.find('=') + 1), tag.size()));
    return "";
}

std::string with_cluster_name(const std::string &tags, const std::string &name) {
    std::string result = "scope=" + name;
    for (const std::string &tag : split_list(tags))
        if (!is_cluster_name_tag(tag))
            result += ", " + tag;
    return result;
}

Settings identity_settings(const ReadSetting &present, const Settings &asked, const std::string &host) {
    Settings settings = asked;
    const auto prefer = [&](const char *name, const std::string &otherwise) {
        if (asked.contains(name))
            return;
        const std::string has = present(name).value_or("");
        settings[name] = has.empty() ? otherwise : has;
    };
    prefer("pg_ha.node_name", name_of_host(host));
    prefer("pg_ha.advertise_address", host);
    return settings;
}

std::string with_pg_ha(const std::string &libraries) { return with_library(libraries, "pg_ha"); }

std::string all_libraries(const std::string &theirs, const std::string &own) {
    std::string all = with_pg_ha(theirs);
    for (const std::string &library : path_entries(own))
        all = with_library(all, library);
    return all;
}

std::string http_address_like(const std::string &theirs, const std::string &advertised) {
    std::set<std::string> seen;
    std::string list;
    for (const std::string &entry : path_entries(theirs)) {
        if (entry == "*" || entry == "0.0.0.0" || entry == "::")
            return "";
        if (const std::string &host = is_loopback(entry) ? entry : advertised; seen.insert(host).second)
            list += (list.empty() ? "" : ", ") + host;
    }
    return list;
}

void check_wider_listening(const ReadSetting &present) {
    if (!common_settings(present).contains("listen_addresses"))
        return;
    const std::string file = present("hba_file").value_or("");
    for (const HbaRule &rule : read_hba_rules(file)) {
        const std::string &from = rule.address;
        const bool is_network = from == "all" || from == "samenet" || from.starts_with('.') ||
                                (from.find('/') != std::string::npos && !from.ends_with(from.find(':') == std::string::npos ? "/32" : "/128"));
        if (rule.method == "trust" && is_network && !is_loopback(from))
            throw Failure("the server has to listen on the network, where \"" + file + "\" would admit clients without a password: " + rule_text(rule),
                          "Change that line. If you intend it, set listen_addresses yourself with -c.");
    }
}

Settings common_settings(const ReadSetting &present) {
    Settings settings;
    const std::string libraries = present("shared_preload_libraries").value_or("");
    if (with_pg_ha(libraries) != libraries)
        settings["shared_preload_libraries"] = with_pg_ha(libraries);
    for (const char *name : {"listen_addresses", "pg_ha.listen_addresses"})
        if (needs_wider_listening(present(name).value_or("localhost"), present("pg_ha.advertise_address").value_or("")))
            settings[name] = "*";
    if (const auto most = present("max_worker_processes"); most && std::atoi(most->c_str()) < default_workers)
        settings["max_worker_processes"] = std::to_string(default_workers);
    if (present("wal_keep_size").value_or("0") == "0")
        settings["wal_keep_size"] = "1GB"; // for new clones and rewinds
    if (present("wal_log_hints").value_or("off") == "off")
        settings["wal_log_hints"] = "on"; // so that pg_rewind can repair an old primary
    for (const char *name : {"max_wal_senders", "max_replication_slots"})
        if (const auto most = present(name); most && std::atoi(most->c_str()) < few)
            settings[name] = "10"; // PostgreSQL's default
    if (present("pg_ha.mode") == "observe")
        settings["pg_ha.mode"] = "automatic";
    if (present("wal_level") == "minimal")
        settings["wal_level"] = "replica";
    if (present("hot_standby") == "off")
        settings["hot_standby"] = "on";
    return settings;
}

Settings limits_with_needs(const ReadSetting &present) {
    // Five workers run all the time, and three now and then.  The senders and slots suffice for five servers and a clone.
    static const std::map<std::string, int> needs = {{"max_worker_processes", 8}, {"max_wal_senders", 6}, {"max_replication_slots", 8}};
    Settings limits;
    if (!present("pg_ha.replication_conninfo").value_or("").empty())
        return limits;
    for (const auto &[name, need] : needs)
        if (const auto own = present(name))
            limits[name] = std::to_string(std::atoi(own->c_str()) + need);
    return limits;
}

// Without options: some are passwords.
static ClientRules lines_in(const std::optional<Answer> &lines) {
    if (!lines)
        return std::nullopt;
    std::set<std::string> rules;
    for (std::size_t row = 0; row < lines->rows(); row++)
        rules.insert(lines->text(row, "line"));
    return rules;
}

ClientRules client_rules(Session &server, const std::string &members_role) {
    return lines_in(server.try_ask("SELECT pg_catalog.concat_ws('  ', type, pg_catalog.array_to_string(database, ','), pg_catalog.array_to_string(user_name, ','),"
                                   " NULLIF(pg_catalog.concat_ws(' ', address, netmask), ''), auth_method,"
                                   " (SELECT o FROM pg_catalog.unnest(options) o WHERE o LIKE 'map=%' LIMIT 1)) AS line FROM pg_catalog.pg_hba_file_rules"
                                   " WHERE type IS NOT NULL AND database <> '{replication}' AND user_name <> ARRAY[$1]",
                                   {members_role}));
}

ClientRules ident_mappings(Session &server) {
    return lines_in(server.try_ask("SELECT pg_catalog.concat_ws('  ', map_name, sys_name, pg_username) AS line"
                                   " FROM pg_catalog.pg_ident_file_mappings WHERE error IS NULL"));
}

std::vector<std::string> missing_rules(const ClientRules &theirs, const ClientRules &own) {
    std::vector<std::string> missing;
    if (theirs && own)
        std::set_difference(theirs->begin(), theirs->end(), own->begin(), own->end(), std::back_inserter(missing));
    return missing;
}

std::string password_file(const LocalServer &server, const Settings &asked) {
    const auto place = asked.find("pg_ha.state_directory");
    return (place == asked.end() ? server.state_directory() : place->second) + "/password";
}

void write_password(const std::string &file, const std::string &role, const std::string &password) {
    make_state_directory(file.substr(0, file.rfind('/')));
    os::write_file(file, password_line(role, password));
}

std::string password_in(std::string text) {
    text.erase(std::min(text.find_first_of("\r\n"), text.size()));
    return text.substr(text.rfind(':') + 1); // ours have neither colon nor backslash
}

Settings missing_settings(const LocalServer &server, Settings settings) {
    std::erase_if(settings, [&server](const auto &setting) { return server.setting(setting.first) == setting.second; });
    return settings;
}

std::string listed(const Settings &settings) {
    static const std::regex secret("(pass|password|secret|token|key) *=|://[^/@]*:[^/@]*@", std::regex::icase);
    std::string text;
    for (const auto &[name, value] : settings) {
        const bool is_of_library = name.contains('.') && !name.starts_with("pg_ha."); // it may be a key or a salt
        text += "\n    " + name + " = " + (is_of_library || std::regex_search(value, secret) ? "..." : value);
    }
    return text;
}

void check_can_write(const std::string &path, const std::string &hint) {
    if (const std::string there = os::existing_part_of(path); ::access(there.c_str(), W_OK) != 0)
        throw Failure("the server's user cannot write \"" + there + "\"" + (there == path ? "" : " to create \"" + path + "\""), hint);
}

} // namespace pg_ha::cli
