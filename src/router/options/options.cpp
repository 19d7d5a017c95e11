// SPDX-License-Identifier: PostgreSQL
#include "options.hpp"

#include "core/settings.hpp"
#include "core/tags.hpp"
#include "core/version.hpp"
#include "net/addresses.hpp"
#include "net/host_name.hpp"
#include "os/setting_line.hpp"
#include "os/user_text.hpp"

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/program_options.hpp>

#include <charconv>
#include <filesystem>
#include <set>
#include <sstream>

namespace pg_ha::router {

namespace {

namespace program = boost::program_options;

constexpr std::uint16_t postgres_port = 5432;
constexpr int port_max = 65535;
constexpr int seconds_max = 3600;
constexpr int pool_seconds_max = 7 * 24 * 3600;
constexpr int backends_max = 100000;
constexpr unsigned help_width = 100;

struct GivenOptions : program::variables_map {
    std::map<std::string, std::string> places; // of those from the file

    std::string name_in_message(const std::string &name) const {
        return places.contains(name) ? name + " in " + places.at(name) : "--" + name;
    }
};

auto *text_value(const char *name, const char *preset = "") {
    return program::value<std::string>()->value_name(name)->default_value(preset);
}

program::options_description login_options() {
    program::options_description known("Logins and TLS", help_width);
    auto add = known.add_options();
    add("key-file", text_value("FILE"),
        "the router key, with which the servers see the clients' addresses; raises --sslmode to at least require");
    add("ssl-cert-file", text_value("FILE"), "the certificate chain for clients; needs --key-file");
    add("ssl-key-file", text_value("FILE"), "the private key of that certificate, without a passphrase");
    add("sslmode", text_value("MODE", "prefer"),
        "TLS to the servers: disable, prefer, require, verify-ca or verify-full");
    add("sslrootcert", text_value("FILE"), "the CA certificates for verify-ca and verify-full");
    add("keep-passwords", "keep passwords in memory, so that sessions without SCRAM can move");
    return known;
}

program::options_description standby_options() {
    program::options_description known("Reads on standbys", help_width);
    auto add = known.add_options();
    add("max-lag", text_value("MB", "16"), "reads avoid a standby that has more WAL than this to replay");
    add("zone", text_value("NAME"), "reads prefer standbys with this pg_ha.zone");
    add("tag", program::value<std::vector<std::string>>()->value_name("NAME[=VALUE]"),
        "reads use only standbys with this tag; may be repeated");
    add("read-your-writes", "a transaction on the read port sees all earlier commits through this router");
    add("split-consistency", text_value("SCOPE", "cluster"),
        "cluster or router; router saves a round trip to the primary, but a read on the split port may miss commits "
        "made through other routers or directly");
    return known;
}

program::options_description pool_options() {
    program::options_description known("Pools", help_width);
    auto add = known.add_options();
    add("pool-mode", text_value("MODE", "session"), "with \"transaction\", clients share backends");
    add("pool-size", text_value("NUMBER", "20"), "shared backends for each database and role, on each server");
    add("pool", program::value<std::vector<std::string>>()->value_name("DB/ROLE=SIZE"),
        "another size for one pool, or \"session\" for no pooling; * matches any name; may be repeated");
    add("min-pool-size", text_value("NUMBER", "0"), "the number of backends that an idle pool keeps open");
    add("reserve-pool-size", text_value("NUMBER", "0"), "further backends once a client has waited 5 s");
    add("max-backends", text_value("NUMBER"),
        "the limit of all pools together on each server; by default 90 % of what the server allows");
    add("queue-timeout", text_value("SECONDS", "120"), "how long a client waits for a free backend");
    add("backend-idle-timeout", text_value("SECONDS", "600"), "an idle backend closes after this time; 0 means never");
    add("backend-lifetime", text_value("SECONDS", "3600"), "a free backend closes at this age; 0 means never");
    add("console-database", text_value("NAME", "pgbouncer"),
        "the database name that leads to the console; an empty name turns the console off");
    return known;
}

program::options_description limit_options() {
    program::options_description known("Limits", help_width);
    auto add = known.add_options();
    add("wait-timeout", text_value("SECONDS", "10"),
        "how long a session waits for a server, before it ends with SQLSTATE 57P03");
    add("login-timeout", text_value("SECONDS", "60"), "how long a client may take to log in");
    add("shutdown-timeout", text_value("SECONDS", "10"), "how long transactions may continue after SIGTERM");
    add("max-connections", text_value("NUMBER", "10000"), "further clients are refused with SQLSTATE 53300");
    add("max-memory", text_value("MB"),
        "at this limit, the largest sessions end with SQLSTATE 53200; keep it well below any hard limit; by default "
        "half of the host's memory, or 75 % of the cgroup's if that is less");
    add("threads", text_value("NUMBER", "1"), "up to 64 threads for sockets and TLS");
    return known;
}

// scripts/reference makes docs/reference/router.md from these texts.
program::options_description known_options() {
    program::options_description known("Options", help_width);
    auto add = known.add_options();
    add("config", text_value("FILE"), "a file with lines \"option = value\", which SIGHUP reads again");
    add("hosts", text_value("HOST[:PORT],..."), "some or all members (required); the others are discovered");
    add("listen", text_value("ADDRESS,...", "localhost"),
        "addresses to listen on, or *; all but loopback need --key-file");
    add("port", text_value("PORT", "6432"), "the write port, which leads to the primary");
    add("read-port", text_value("PORT"), "a read-only port that balances over the standbys");
    add("split-port", text_value("PORT"), "a port that sends reads to a standby, and all else to the primary");
    add("metrics-port", text_value("PORT"), "an HTTP port for /metrics and /health");
    add("check", "check the options and certificates, and exit");
    add("help", "show this text");
    add("version", "show the version");
    known.add(login_options()).add(standby_options()).add(pool_options()).add(limit_options());
    return known;
}

std::string text_of(const GivenOptions &given, const char *name) { return given[name].as<std::string>(); }

// 0 if an option without a default is not given.
int number_of(const GivenOptions &given, const char *name, int most, int least = 1) {
    const std::string text = text_of(given, name);
    if (text.empty() && given[name].defaulted())
        return 0;
    int number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || end != text.data() + text.size() || number < least || number > most)
        throw UsageError("invalid value \"" + os::excerpt(text) + "\" for " + given.name_in_message(name),
                         "Give a whole number from " + std::to_string(least) + " to " + std::to_string(most) +
                             ", without a unit.");
    return number;
}

std::vector<std::string> listen_addresses(const GivenOptions &given, bool has_key) {
    std::vector<std::string> addresses;
    for (const std::string &entry : split_list(text_of(given, "listen"))) {
        if (entry == "localhost")
            addresses.insert(addresses.end(), {"127.0.0.1", "::1"});
        else if (entry == "*")
            addresses.insert(addresses.end(), {"0.0.0.0", "::"});
        else
            addresses.push_back(entry);
    }
    if (addresses.empty())
        throw UsageError(given.name_in_message("listen") + " is empty", "Give numeric addresses, localhost or *.");
    for (const std::string &address : addresses) {
        boost::system::error_code error;
        const bool is_loopback = boost::asio::ip::make_address(address, error).is_loopback();
        if (error)
            throw UsageError("invalid address \"" + os::excerpt(address) + "\" for " + given.name_in_message("listen"),
                             "Give numeric addresses, localhost or *.");
        if (!is_loopback && !has_key)
            throw UsageError(
                "a router without a key listens on loopback only",
                "Give --key-file. Without it, pg_hba.conf would judge all clients by the router's address.");
    }
    return addresses;
}

void read_tls_options(const GivenOptions &given, Options &options) {
    const std::map<std::string, SslMode> modes = {{"disable", SslMode::disable},
                                                  {"prefer", SslMode::prefer},
                                                  {"require", SslMode::require},
                                                  {"verify-ca", SslMode::verify_ca},
                                                  {"verify-full", SslMode::verify_full}};
    const auto mode = modes.find(boost::to_lower_copy(text_of(given, "sslmode")));
    if (mode == modes.end())
        throw UsageError("invalid value for " + given.name_in_message("sslmode"),
                         "Give disable, prefer, require, verify-ca or verify-full.");
    const bool has_key = !options.key_file.empty();
    if (has_key && mode->second == SslMode::disable)
        throw UsageError("--key-file needs TLS to the servers", "Remove --sslmode disable.");
    options.ssl_mode = has_key ? std::max(mode->second, SslMode::require) : mode->second;
    options.root_certificate_file = text_of(given, "sslrootcert");
    if (options.root_certificate_file.empty() == (options.ssl_mode >= SslMode::verify_ca))
        throw UsageError("--sslrootcert goes together with --sslmode verify-ca or verify-full",
                         "Give both or neither.");
    options.certificate_file = text_of(given, "ssl-cert-file");
    options.private_key_file = text_of(given, "ssl-key-file");
    if (options.certificate_file.empty() != options.private_key_file.empty())
        throw UsageError("--ssl-cert-file and --ssl-key-file go together", "Give both or neither.");
    if (!options.certificate_file.empty() && !has_key)
        throw UsageError("TLS for clients needs --key-file", "Clients on loopback need no TLS.");
}

[[noreturn]] void reject_value(const GivenOptions &given, const char *name, std::string_view value, const char *hint) {
    throw UsageError("invalid value \"" + os::excerpt(value) + "\" for " + given.name_in_message(name), hint);
}

// Quotes count only around a whole value. Inside one, they would become part of a name.
bool has_quote(std::string_view text) { return text.find_first_of("'\"") != std::string_view::npos; }

void read_tags(const GivenOptions &given, const std::string &list, ReadPolicy &policy) {
    const std::optional<Tags> tags = parse_tags(list);
    if (!tags || has_quote(list))
        reject_value(given, "tag", list, "Write tags as in pg_ha.tags, such as rack=b, ssd.");
    for (const Tag &tag : *tags)
        if (policy.tags.emplace(tag.name, tag.value).first->second != tag.value)
            throw UsageError("the tag \"" + os::excerpt(tag.name) + "\" is given with two values",
                             "Remove one. A standby must have all tags.");
}

void read_balancing_options(const GivenOptions &given, Options &options) {
    options.reads.zone = text_of(given, "zone");
    if (!options.reads.zone.empty() && !valid_node_name(options.reads.zone))
        reject_value(given, "zone", options.reads.zone, "Give one pg_ha.zone: 1 to 63 of a-z, 0-9, _ and -.");
    options.reads.lag_bytes_max = std::int64_t{number_of(given, "max-lag", 1 << 30)} << 20;
    options.read_your_writes = given.count("read-your-writes") > 0;
    const std::string consistency = boost::to_lower_copy(text_of(given, "split-consistency"));
    if (consistency != "cluster" && consistency != "router")
        throw UsageError("invalid value for " + given.name_in_message("split-consistency"), "Give cluster or router.");
    options.split_asks_primary = consistency == "cluster";
    if (given.count("tag") > 0)
        for (const std::string &list : given["tag"].as<std::vector<std::string>>())
            read_tags(given, list, options.reads);
    for (const char *name : {"zone", "max-lag", "tag", "read-your-writes"})
        if (options.read_port == 0 && options.split_port == 0 && given.count(name) > 0 && !given[name].defaulted())
            throw UsageError(given.name_in_message(name) + " applies to reads on standbys only",
                             "Give --read-port or --split-port too.");
}

void read_pool_entry(const GivenOptions &given, std::string_view entry, PoolLimits &limits) {
    const std::string_view names = entry.substr(0, entry.rfind('='));
    const std::string_view value = os::trim_blanks(entry.substr(std::min(names.size() + 1, entry.size())));
    const std::size_t slash = std::min(names.find('/'), names.size());
    const PoolName name{std::string(os::trim_blanks(names.substr(0, slash))),
                        std::string(os::trim_blanks(names.substr(std::min(slash + 1, names.size()))))};
    std::size_t size = 0;
    const bool is_size =
        std::from_chars(value.data(), value.data() + value.size(), size).ptr == value.data() + value.size() &&
        size >= 1 && size <= backends_max;
    const auto is_name = [](const std::string &text) {
        const bool is_pattern = text.size() > 1 && text.find('*') != std::string::npos;
        return !text.empty() && text.find('=') == std::string::npos && !has_quote(text) && !is_pattern;
    };
    if (!is_name(name.database) || !is_name(name.role) || !(is_size || boost::iequals(value, "session")))
        reject_value(given, "pool", entry,
                     "Write DATABASE/ROLE=SIZE or DATABASE/ROLE=session, such as shop/*=50, crm/app=5.");
    if (!limits.sizes.emplace(name, size).second)
        throw UsageError("the pool \"" + os::excerpt(std::string(names)) + "\" is set twice", "Remove one entry.");
}

void read_pool_options(const GivenOptions &given, Options &options) {
    PoolLimits &limits = options.pools;
    const std::string mode = boost::to_lower_copy(text_of(given, "pool-mode"));
    if (mode != "session" && mode != "transaction")
        throw UsageError("invalid value for " + given.name_in_message("pool-mode"), "Give session or transaction.");
    limits.pools_by_default = mode == "transaction";
    if (given.count("pool") > 0)
        for (const std::string &list : given["pool"].as<std::vector<std::string>>())
            for (const std::string &entry : split_list(list))
                read_pool_entry(given, entry, limits);
    const auto number = [&](const char *name, int most, int least) {
        if (!limits.is_used() && given["pool-mode"].defaulted() && !given[name].defaulted())
            throw UsageError(given.name_in_message(name) + " applies to pools only",
                             "Give --pool-mode transaction too.");
        return static_cast<std::size_t>(number_of(given, name, most, least));
    };
    limits.size = number("pool-size", backends_max, 1);
    limits.min_size = number("min-pool-size", backends_max, 0);
    limits.reserve = number("reserve-pool-size", backends_max, 0);
    limits.backends_max = number("max-backends", backends_max, 1);
    limits.queue_timeout = std::chrono::seconds(number("queue-timeout", pool_seconds_max, 1));
    limits.idle_timeout = std::chrono::seconds(number("backend-idle-timeout", pool_seconds_max, 0));
    limits.lifetime = std::chrono::seconds(number("backend-lifetime", pool_seconds_max, 0));
    if (limits.is_used())
        options.console_database = text_of(given, "console-database");
}

Options options_from(const GivenOptions &given) {
    Options options;
    options.hosts = parse_peers(text_of(given, "hosts"), postgres_port).value_or(std::vector<Endpoint>());
    if (options.hosts.empty() || !std::ranges::all_of(options.hosts, is_host, &Endpoint::host))
        throw UsageError(given.name_in_message("hosts") + " is missing or invalid",
                         "Give a list such as db1:5432,db2:5432,[2001:db8::3]:5432.");
    options.key_file = text_of(given, "key-file");
    options.listen = listen_addresses(given, !options.key_file.empty());
    options.port = static_cast<std::uint16_t>(number_of(given, "port", port_max));
    options.read_port = static_cast<std::uint16_t>(number_of(given, "read-port", port_max));
    options.metrics_port = static_cast<std::uint16_t>(number_of(given, "metrics-port", port_max));
    options.split_port = static_cast<std::uint16_t>(number_of(given, "split-port", port_max));
    std::vector<std::uint16_t> ports = {options.port, options.read_port, options.split_port, options.metrics_port};
    std::erase(ports, 0);
    if (std::set(ports.begin(), ports.end()).size() < ports.size())
        throw UsageError("two of the router's ports are the same", "Give each port another number.");
    read_tls_options(given, options);
    read_balancing_options(given, options);
    read_pool_options(given, options);
    options.keep_passwords = given.count("keep-passwords") > 0;
    options.wait_timeout = std::chrono::seconds(number_of(given, "wait-timeout", seconds_max));
    options.login_timeout = std::chrono::seconds(number_of(given, "login-timeout", seconds_max));
    options.connections_max = static_cast<std::size_t>(number_of(given, "max-connections", 1000000));
    options.shutdown_timeout = std::chrono::seconds(number_of(given, "shutdown-timeout", seconds_max, 0));
    options.memory_bytes_max = static_cast<std::size_t>(number_of(given, "max-memory", 1 << 30, 16)) << 20;
    options.threads = static_cast<std::size_t>(number_of(given, "threads", 64));
    options.only_checks = given.count("check") > 0;
    return options;
}

struct OptionLine : os::SettingLine {
    std::string place; // such as: line 3 of "router.conf"
};

std::vector<std::string> lines_of_file(const std::string &path) {
    constexpr std::size_t bytes_max = 65536;
    const char *hint = "--config takes a text file that the router's user can read.";
    try {
        return os::text_lines(os::read_limited(path, bytes_max), bytes_max);
    } catch (const os::TextError &error) {
        throw UsageError("\"" + path + "\" " + error.what(), hint);
    } catch (const std::system_error &error) {
        throw UsageError(error.what(), hint);
    }
}

// "--Read_Port" is the name "read-port".
std::vector<OptionLine> read_options_file(const std::string &path) {
    std::vector<OptionLine> options;
    for (int number = 0; const std::string &text : lines_of_file(path)) {
        const std::string place = "line " + std::to_string(++number) + " of \"" + path + "\"";
        try {
            if (std::optional<os::SettingLine> line = os::parse_setting_line(text, os::Semicolon::begins_comment)) {
                std::ranges::replace(line->name, '_', '-');
                line->name.erase(0, line->name.find_first_not_of('-'));
                options.push_back({*line, place});
            }
        } catch (const os::TextError &error) {
            throw UsageError("syntax error in " + place + ": " + error.what(),
                             "Write one \"name = value\" on each line. Put a value with # or ; into straight quotes.");
        }
    }
    return options;
}

bool is_switched_on(const OptionLine &line) {
    const std::string word = boost::to_lower_copy(line.value);
    const bool is_on = word == "on" || word == "true" || word == "yes" || word == "1";
    if (!is_on && word != "off" && word != "false" && word != "no" && word != "0")
        throw UsageError("invalid value for " + line.name + " in " + line.place, "Give on or off.");
    return is_on;
}

// The command line wins over the file. A relative path in the file begins in the file's directory.
void add_options_of_file(const program::options_description &known, GivenOptions &given) {
    const std::filesystem::path path = text_of(given, "config");
    const std::set<std::string> not_in_file = {"config", "check", "help", "version"};
    program::parsed_options parsed(&known);
    for (const OptionLine &line : read_options_file(path)) {
        // Boost takes an empty name for the short name of every option.
        const program::option_description *option = line.name.empty() ? nullptr : known.find_nothrow(line.name, false);
        if (option == nullptr || not_in_file.contains(line.name))
            throw UsageError("unrecognized option \"" + os::excerpt(line.name) + "\" in " + line.place,
                             "Try \"pg_ha_router --help\".");
        if (given.count(line.name) > 0 && !given[line.name].defaulted())
            continue;
        if (!given.places.emplace(line.name, line.place).second && line.name != "tag" && line.name != "pool")
            throw UsageError(given.name_in_message(line.name) + " is set again in " + line.place, "Remove one line.");
        if (option->format_parameter().starts_with("NAME ") && !line.is_quoted &&
            line.value.find_first_of(" \t,") != std::string::npos)
            reject_value(given, line.name.c_str(), line.value, "Give one name. Put a name with blanks into quotes.");
        const bool is_path = option->format_parameter().starts_with("FILE") && !line.value.empty();
        if (option->semantic()->max_tokens() > 0)
            parsed.options.push_back({line.name, {is_path ? (path.parent_path() / line.value).string() : line.value}});
        else if (is_switched_on(line))
            parsed.options.push_back({line.name, {}});
    }
    program::store(parsed, given);
}

} // namespace

std::optional<Options> parse_options(const std::vector<std::string> &arguments, std::string &text) {
    const program::options_description known = known_options();
    const int style = program::command_line_style::default_style & ~program::command_line_style::allow_guessing;
    GivenOptions given;
    try {
        program::store(program::command_line_parser(arguments).options(known).positional({}).style(style).run(), given);
    } catch (const program::error &error) {
        throw UsageError(error.what(), "Try \"pg_ha_router --help\".");
    }
    std::ostringstream out;
    if (given.count("help") > 0)
        out << "pg_ha_router gives applications one address for a pg_ha cluster.\n\n"
            << "Usage: pg_ha_router --hosts HOST[:PORT],... [OPTION]...\n"
            << "       pg_ha_router --config FILE\n\n"
            << known << "\nExit status: 0 after a shutdown, 1 failure, 2 invalid option or file.\n";
    else if (given.count("version") > 0)
        out << "pg_ha_router (pg_ha) " << library_version << "\n";
    else if (!given["config"].defaulted())
        add_options_of_file(known, given);
    text = out.str();
    return text.empty() ? std::optional(options_from(given)) : std::nullopt;
}

} // namespace pg_ha::router
