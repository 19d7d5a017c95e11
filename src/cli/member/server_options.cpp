// SPDX-License-Identifier: PostgreSQL
#include "server_options.hpp"

#include "cli/host/assignment.hpp"
#include "net/addresses.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <array>

namespace pg_ha::cli {

namespace {

// The options that stand for one setting each.
constexpr std::array<std::pair<const char *, const char *>, 5> setting_options = {{
    {"node-name", "pg_ha.node_name"},
    {"advertise-address", "pg_ha.advertise_address"},
    {"port", "port"},
    {"peer-port", "pg_ha.port"},
    {"http-port", "pg_ha.http_port"},
}};

std::pair<std::string, std::string> split_pair(const CommandLine &line, const std::string &text, const char *option) {
    const std::size_t equals = text.find('=');
    if (equals == 0 || equals == std::string::npos || equals + 1 == text.size())
        line.misuse(std::string("invalid argument for option ") + option + ": \"" + text + "\"");
    return {text.substr(0, equals), text.substr(equals + 1)};
}

} // namespace

void add_settings(const CommandLine &line, const std::vector<std::string> &assignments, Settings &settings) {
    for (const std::string &text : assignments) {
        split_pair(line, text, "-c"); // an empty value needs quotes
        auto [name, value] = parse_assignment(text);
        // PostgreSQL ignores the case of a name.
        name = os::lower_case(name);
        if (!settings.emplace(name, value).second)
            line.misuse("setting \"" + name + "\" was given twice");
    }
    for (const char *name : {"port", "pg_ha.port"})
        if (settings.contains(name) && !parse_peers("x:" + settings[name], 0))
            line.misuse("invalid port number: \"" + settings[name] + "\"");
}

IdentityArguments::IdentityArguments(CommandLine &line, const char *name_help) {
    line.option("node-name", "NAME", by_option_["node-name"], name_help);
    line.option("advertise-address", "HOST", by_option_["advertise-address"],
                "address at which other members reach this server");
    line.option("port", "PORT", by_option_["port"], "PostgreSQL port of this server");
    line.option("peer-port", "PORT", by_option_["peer-port"], "port for traffic between members (pg_ha.port)");
    line.option("http-port", "PORT", by_option_["http-port"],
                "port for health checks, metrics and the dashboard (pg_ha.http_port)");
    line.option("setting,c", "NAME=VALUE", assignments_, "any other setting; can be repeated");
}

void IdentityArguments::fill(const CommandLine &line, Settings &settings) const {
    for (const auto &[option, setting] : setting_options)
        if (line.given(option))
            settings[setting] = by_option_.at(option);
    add_settings(line, assignments_, settings);
}

CopyArguments::CopyArguments(CommandLine &line, CopyOptions &copy) {
    line.option("source", "NAME", copy.source, "copy from this member, e.g. from a standby to spare the primary");
    line.option("tablespace-mapping,T", "OLD=NEW", mappings_, "relocate a tablespace; can be repeated");
    line.option("waldir", "DIRECTORY", copy.wal_directory, "location of the WAL; must be missing or empty");
    line.option("rate", "RATE", copy.rate, "maximum transfer rate, in kB/s or with the suffix k or M");
}

void CopyArguments::fill(const CommandLine &line, CopyOptions &copy) const {
    if (line.given("waldir"))
        copy.wal_directory = absolute(copy.wal_directory);
    for (const std::string &text : mappings_) {
        const auto [old_place, new_place] = split_pair(line, text, "-T");
        if (!old_place.starts_with('/') || !new_place.starts_with('/'))
            line.misuse("tablespace mapping \"" + text + "\" needs two absolute paths");
        if (!copy.mapping.emplace(old_place, absolute(new_place)).second)
            line.misuse("tablespace \"" + old_place + "\" was mapped twice");
    }
}

SetupArguments::SetupArguments(CommandLine &line, SetupOptions &setup)
    : identity_(line, "name of this server in the cluster (default: the host name)") {
    line.option("pgdata,D", "DIRECTORY", setup.directory, local_directory_help);
    line.option("network", "NETWORK", setup.networks,
                "network from which members may connect, e.g. 10.0.0.0/16; can be repeated "
                "(default: the networks of this host)");
    line.option("router-port", "PORT", router_port_,
                "run pg_ha_router on this host, with PORT for writes and PORT+1 for reads; needs Debian's package of "
                "the router, and ssl=on; 0 removes it");
    line.flag("restart", setup.restart, "restart a server that holds data without a prompt");
    line.flag("dry-run", setup.dry_run, "only show what would be done");
}

void SetupArguments::fill(const CommandLine &line, SetupOptions &setup) const {
    // PostgreSQL does not start with an invalid line in pg_hba.conf.
    for (const std::string &network : setup.networks)
        if (network != "samenet" && !is_network(network))
            line.misuse("\"" + network + "\" is not a network such as 10.0.0.0/16");
    if (router_port_ != 0 && (router_port_ < 1024 || router_port_ > 65534))
        line.misuse("--router-port must be between 1024 and 65534, or 0");
    if (line.given("router-port"))
        setup.router_port = router_port_;
    identity_.fill(line, setup.settings);
    setup.directory = absolute_if_given(setup.directory);
}

} // namespace pg_ha::cli
