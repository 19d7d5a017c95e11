// SPDX-License-Identifier: PostgreSQL
#include "member_settings.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/state_file.hpp"
#include "client/failure.hpp"
#include "net/addresses.hpp"
#include "os/files.hpp"
#include "programs.hpp"
#include "client/session.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <regex>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr int few = 5; // two members and a clone need more

// "db1" of db1.example.com, "10-0-0-1" of an address: its first part may be that of all.
std::string name_of_host(std::string host) {
    if (is_network(host + "/0"))
        std::replace_if(
            host.begin(), host.end(), [](char c) { return c == '.' || c == ':'; }, '-');
    host = host.substr(0, host.find('.'));
    for (char &c : host)
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    return host;
}

// As pg_hba.conf reads it back.
std::string hba_word(const std::string &word) {
    std::string text = "\"";
    for (const char c : word)
        text += c == '"' ? "\"\"" : std::string(1, c);
    return word.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == std::string::npos ? word : text + "\"";
}

// A colon would end the field.
std::string field(const std::string &value) {
    std::string text;
    for (const char c : value) {
        if (c == ':' || c == '\\')
            text += '\\';
        text += c;
    }
    return text;
}

} // namespace

std::string host_name() {
    char name[256] = "";
    ::gethostname(name, sizeof name - 1);
    return name;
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

std::string with_pg_ha(const std::string &libraries) {
    const std::vector<std::string> loaded = split_list(libraries);
    return std::find(loaded.begin(), loaded.end(), "pg_ha") != loaded.end() ? libraries : libraries + (loaded.empty() ? "" : ", ") + "pg_ha";
}

std::string all_libraries(const std::string &theirs, const std::string &own) {
    std::string all = with_pg_ha(theirs);
    const std::vector<std::string> known = split_list(all);
    for (const std::string &library : split_list(own))
        if (std::find(known.begin(), known.end(), library) == known.end())
            all += ", " + library;
    return all;
}

Settings common_settings(const ReadSetting &present) {
    Settings settings;
    const std::string libraries = present("shared_preload_libraries").value_or("");
    if (with_pg_ha(libraries) != libraries)
        settings["shared_preload_libraries"] = with_pg_ha(libraries);
    if (const auto listens = present("listen_addresses"); !listens || *listens == "localhost" || listens->empty())
        settings["listen_addresses"] = "*";
    if (const auto listens = present("pg_ha.listen_addresses"); !listens || listens->empty())
        settings["pg_ha.listen_addresses"] = "*";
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

std::string admit(const std::string &hba, const std::string &role, const std::vector<std::string> &networks) {
    std::string added;
    for (const std::string &network : networks) {
        const std::string line = "host  replication,postgres  " + hba_word(role) + "  " + network + "  scram-sha-256\n";
        if (("\n" + hba).find("\n" + line) == std::string::npos && added.find(line) == std::string::npos)
            added += line;
    }
    return added.empty() ? hba : "# pg_ha: members reach each other\n" + added + hba;
}

// Without options: some are passwords.
ClientRules client_rules(Session &server, const std::string &members_role) {
    const auto lines = server.try_ask("SELECT pg_catalog.concat_ws('  ', type, pg_catalog.array_to_string(database, ','), pg_catalog.array_to_string(user_name, ','),"
                                      " pg_catalog.concat_ws(' ', address, netmask), auth_method) AS line FROM pg_catalog.pg_hba_file_rules"
                                      " WHERE address !~ '^(127[.]|::1$|localhost$)' AND 'replication' <> ALL (database) AND user_name <> ARRAY[$1]",
                                      {members_role});
    if (!lines)
        return std::nullopt;
    std::set<std::string> rules;
    for (std::size_t row = 0; row < lines->rows(); row++)
        rules.insert(lines->text(row, "line"));
    return rules;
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

std::string replication_conninfo(const std::string &role, const std::string &file) {
    return "user=" + quote_conninfo(role) + " passfile=" + quote_conninfo(file) + " sslmode=prefer" +
           // Never in clear text, whoever answers there.  The server's own programs read this, too.
           (local_version() >= 160000 && libpq_knows("require_auth") ? " require_auth=!password" : "");
}

void write_password(const std::string &file, const std::string &role, const std::string &password) {
    make_state_directory(file.substr(0, file.rfind('/')));
    os::write_file(file, "*:*:*:" + field(role) + ":" + field(password) + "\n");
}

std::string password_in(std::string text) {
    text.erase(std::min(text.find('\n'), text.size()));
    return text.substr(text.rfind(':') + 1); // ours have neither colon nor backslash
}

Settings missing_settings(const LocalServer &server, Settings settings) {
    std::erase_if(settings, [&server](const auto &setting) { return server.setting(setting.first) == setting.second; });
    return settings;
}

std::string listed(const Settings &settings) {
    static const std::regex secret("(pass|password|secret|token|key) *=|://[^/@]*:[^/@]*@", std::regex::icase);
    std::string text;
    for (const auto &[name, value] : settings)
        text += "\n    " + name + " = " + (std::regex_search(value, secret) ? "..." : value);
    return text;
}

void write_configuration(const std::string &file, const std::string &text) {
    struct stat info;
    const std::string place = os::real_path(file); // it may be a link to where somebody manages it
    if (::stat(place.c_str(), &info) != 0)
        throw Failure("could not look at \"" + place + "\"");
    os::write_file(place, text);
    if (::chmod(place.c_str(), info.st_mode & 0777) != 0)
        throw Failure("could not change the mode of \"" + place + "\"");
}

} // namespace pg_ha::cli
