// SPDX-License-Identifier: PostgreSQL
#include "profile.hpp"

#include "net/client_tls.hpp"
#include "os/descriptor.hpp"
#include "probes/client_profile.hpp"
#include "os/strings.hpp"
#include "routing/router_key.hpp"

#include "config/peers.hpp"
#include "config/preload.hpp"
#include "config/server.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"

#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::readiness {

namespace {

// A line that only cannot match, such as hostssl without ssl, has an error and a type.
constexpr char hba_query[] =
    "SELECT line_number, type, concat_ws(' ', type, database, user_name, address, netmask),"
    " concat_ws(' ', auth_method, options), array_to_string(user_name, ','),"
    " address !~ '^(127[.]|::1$|localhost$|samehost$)' AND database <> '{replication}',"
    " (SELECT substr(o, 5) FROM unnest(options) o WHERE o LIKE 'map=%' LIMIT 1) FROM pg_hba_file_rules";
enum HbaColumn { hba_line, hba_type, hba_match, hba_method, hba_roles, hba_is_for_remote_clients, hba_map };

void put_entry(Round &round, const std::string &name, const std::string &text) {
    const ConfigDigest digest = config::digest_of(text);
    if (const auto position = profile_position(name); position && !is_ignored(name))
        round.report.profile[*position] = static_cast<std::uint16_t>(std::max(digest[0] << 8 | digest[1], 1));
}

std::string text_of(const config::Names &items) { return config::pack({items.begin(), items.end()}); }

// Removes differences in spelling, such as those between two runs of initdb.
std::string normalized(const std::string &name, std::string value) {
    if (name.ends_with("_libraries")) {
        config::Names libraries;
        for (const std::string &entry : config::library_entries(value))
            libraries.insert(config::library_name(entry));
        return text_of(libraries);
    }
    value = os::lower_case(value);
    std::erase(value, ' ');
    if (name.starts_with("lc_"))
        return value == "posix" ? "c" : value.substr(0, value.find('.'));
    if (name == "TimeZone" && (value == "etc/utc" || value == "gmt"))
        return "utc";
    return name == "archive_mode" && value == "always" ? "on" : value;
}

// The path may differ between hosts.
std::string own_router_keys() {
    config::Names keys;
    if (guc_router_key_file[0] != '\0')
        (void)run_cpp([&keys] {
            for (const routing::Key &key : routing::read_key_file(router_key_file()))
                keys.emplace(key.begin(), key.end());
        });
    return text_of(keys);
}

// The first matching rule counts. So a repeated rule has no effect, nor has the order of neighbors with one method.
void profile_rules(Round &round, const std::vector<config::Fields> &rules) {
    const std::string members_role = config::replication_option("user");
    config::Names seen;
    config::Names neighbors;
    config::Names maps;
    std::string text;
    std::string method;
    for (const config::Fields &rule : rules) {
        if (rule[hba_is_for_remote_clients] != "t" || rule[hba_roles] == members_role ||
            !seen.insert(rule[hba_match]).second)
            continue;
        if (std::exchange(method, rule[hba_method]) != rule[hba_method])
            text += text_of(std::exchange(neighbors, {})) + method;
        neighbors.insert(rule[hba_match]);
        if (!rule[hba_map].empty())
            maps.insert(rule[hba_map]);
    }
    put_entry(round, "pg_hba.conf", text + text_of(neighbors));

    config::Names mappings;
    if (!maps.empty() && access(IdentFileName, R_OK) == 0)
        for (const config::Fields &row :
             config::query_catalogs("SELECT map_name, sys_name, pg_username FROM pg_ident_file_mappings"))
            if (maps.contains(row[0]))
                mappings.insert(config::pack(row));
    put_entry(round, "pg_ident.conf", text_of(mappings));
}

// Revocation lists are renewed on one host after the other, so only their presence counts. With ssl_sni, pg_hosts.conf
// names the files.
void profile_tls(Round &round, const std::vector<config::Fields> &rules) {
    if (config::running_value("ssl") != "on" || config::running_value("ssl_sni") == "on")
        return;
    const bool demands_certificates = std::ranges::any_of(
        rules, [](const config::Fields &rule) { return rule[hba_method].find("clientcert=") != std::string::npos; });
    const auto tls =
        client_tls_of_files(config::running_value("ssl_cert_file"), config::running_value("ssl_ca_file"), "");
    if (!tls)
        return;
    put_entry(round, "ssl_cert_file", tls->issuer);
    if (!demands_certificates)
        return;
    put_entry(round, "ssl_ca_file", text_of(tls->authority_keys));
    put_entry(round, "ssl_crl_file",
              (config::running_value("ssl_crl_file") + config::running_value("ssl_crl_dir")).empty() ? "" : "set");
}

// A time in the future comes from another clock, and proves nothing.
bool hba_file_is_newer_than(std::int64_t time_us) {
    struct stat status = {};
    return stat(HbaFileName, &status) == 0 && status.st_ctim.tv_sec <= time(nullptr) &&
           status.st_ctim.tv_sec * USECS_PER_SEC + status.st_ctim.tv_nsec / 1000 > time_us;
}

} // namespace

void profile_settings(Round &round) {
    std::span<config_generic *> settings;
    guarded([&settings] { settings = all_settings(); });
    config::Settings custom;
    for (const config_generic *setting : settings) {
        const std::string name = setting->name;
        const bool is_custom = (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0;
        if (!is_custom && !profile_position(name))
            continue;
        // profile_tls() compares what these files contain.
        if (!is_custom && name.starts_with("ssl_") && name.ends_with("_file"))
            continue;
        const std::string value = config::running_value(setting->name);
        if (!is_custom)
            put_entry(round, name, name == "pg_ha.router_key_file" ? own_router_keys() : normalized(name, value));
        else if (!value.empty() && !name.starts_with("pg_ha.") && !is_ignored(name))
            custom[os::lower_case(name)] = value;
    }
    put_entry(round, "custom_settings", config::settings_text(custom));
}

void check_login_rules(Round &round, std::int64_t reloaded_us) {
    const config::Swapped quiet(own_log_level(), FATAL);
    const std::vector<config::Fields> rules =
        access(HbaFileName, R_OK) == 0 ? config::query_catalogs(hba_query) : std::vector<config::Fields>{};
    const auto broken = std::ranges::find_if(rules, [](const config::Fields &rule) { return rule[hba_type].empty(); });
    if (rules.empty() || broken != rules.end()) {
        round.add(Defect::would_not_start,
                  "would not start again: pg_hba.conf " +
                      (rules.empty() ? "is empty or unreadable" : "has an error in line " + (*broken)[hba_line]));
        return;
    }
    profile_rules(round, rules);
    profile_tls(round, rules);

    std::string text;
    for (const config::Fields &rule : rules)
        text += config::pack({rule[hba_match], rule[hba_method]});
    const std::uint32_t checksum = crc32c(0, text.data(), text.size());
    if (!hba_file_is_newer_than(reloaded_us))
        round.report.loaded_rules = checksum;
    else if (round.report.loaded_rules != checksum)
        round.add(Defect::rules_not_loaded, "has not reloaded its changed pg_hba.conf, which a failover would load");
}

} // namespace pg_ha::readiness
