// SPDX-License-Identifier: PostgreSQL
#include "options.hpp"

#include "core/version.hpp"
#include "net/addresses.hpp"
#include "os/user_text.hpp"

#include <boost/asio/ip/address.hpp>
#include <boost/program_options.hpp>

#include <charconv>
#include <set>
#include <sstream>

namespace pg_ha::router {

namespace {

namespace program = boost::program_options;

constexpr std::uint16_t postgres_port = 5432;
constexpr int port_max = 65535;
constexpr int seconds_max = 3600;

program::options_description known_options() {
    const auto text = [](const char *name, const char *preset = "") {
        return program::value<std::string>()->value_name(name)->default_value(preset);
    };
    program::options_description known("Options", 100);
    auto add = known.add_options();
    add("hosts", text("HOST[:PORT],..."), "some or all members (required); the others are discovered");
    add("listen", text("ADDRESS,...", "localhost"), "addresses to listen on, or *; all but loopback need --key-file");
    add("port", text("PORT", "6432"), "the port that leads to the primary");
    add("read-port", text("PORT"), "a read-only port that balances over the standbys");
    add("split-port", text("PORT"), "a port that sends reads to a standby, and all else to the primary");
    add("metrics-port", text("PORT"), "an HTTP port for /metrics and /health");
    add("key-file", text("FILE"), "the router key, with which the servers see the clients' addresses");
    add("ssl-cert-file", text("FILE"), "the certificate for clients; needs --key-file");
    add("ssl-key-file", text("FILE"), "its private key");
    add("sslmode", text("MODE", "prefer"), "TLS to the servers: disable, prefer, require, verify-ca or verify-full");
    add("sslrootcert", text("FILE"), "the authorities for verify-ca and verify-full");
    add("max-lag", text("MB", "16"), "reads avoid a standby that has more WAL to replay");
    add("zone", text("NAME"), "reads prefer standbys with this pg_ha.zone");
    add("tag", program::value<std::vector<std::string>>()->value_name("NAME[=VALUE]"),
        "reads use only standbys with this tag; may be repeated");
    add("read-your-writes", "a transaction on the read port sees all earlier commits through this router");
    add("keep-passwords", "keep passwords in memory, so that sessions without SCRAM can move");
    add("wait-timeout", text("SECONDS", "10"), "how long a client waits for a server");
    add("login-timeout", text("SECONDS", "60"), "how long a client may take to log in");
    add("max-connections", text("NUMBER", "10000"), "further clients are refused");
    add("help", "show this text");
    add("version", "show the version");
    return known;
}

std::string text_of(const program::variables_map &given, const char *name) { return given[name].as<std::string>(); }

// 0 if an option without a default is not given.
int number_of(const program::variables_map &given, const char *name, int most) {
    const std::string text = text_of(given, name);
    if (text.empty() && given[name].defaulted())
        return 0;
    int number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || end != text.data() + text.size() || number < 1 || number > most)
        throw UsageError("invalid value \"" + os::excerpt(text) + "\" for --" + name,
                         "Give a whole number from 1 to " + std::to_string(most) + ", without a unit.");
    return number;
}

std::vector<std::string> listen_addresses(const std::string &list, bool has_key) {
    std::vector<std::string> addresses;
    for (const std::string &entry : split_list(list)) {
        if (entry == "localhost")
            addresses.insert(addresses.end(), {"127.0.0.1", "::1"});
        else if (entry == "*")
            addresses.insert(addresses.end(), {"0.0.0.0", "::"});
        else
            addresses.push_back(entry);
    }
    if (addresses.empty())
        throw UsageError("--listen is empty", "Give numeric addresses, localhost or *.");
    for (const std::string &address : addresses) {
        boost::system::error_code error;
        const bool is_loopback = boost::asio::ip::make_address(address, error).is_loopback();
        if (error)
            throw UsageError("invalid address \"" + os::excerpt(address) + "\" for --listen",
                             "Give numeric addresses, localhost or *.");
        if (!is_loopback && !has_key)
            throw UsageError(
                "a router without a key listens on loopback only",
                "Give --key-file. Without it, pg_hba.conf would judge all clients by the router's address.");
    }
    return addresses;
}

void read_tls_options(const program::variables_map &given, Options &options) {
    const std::map<std::string, SslMode> modes = {{"disable", SslMode::disable},
                                                  {"prefer", SslMode::prefer},
                                                  {"require", SslMode::require},
                                                  {"verify-ca", SslMode::verify_ca},
                                                  {"verify-full", SslMode::verify_full}};
    const auto mode = modes.find(text_of(given, "sslmode"));
    if (mode == modes.end())
        throw UsageError("invalid value for --sslmode", "Give disable, prefer, require, verify-ca or verify-full.");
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

void read_balancing_options(const program::variables_map &given, Options &options) {
    options.reads.zone = text_of(given, "zone");
    options.reads.lag_bytes_max = std::int64_t{number_of(given, "max-lag", 1 << 30)} << 20;
    options.read_your_writes = given.count("read-your-writes") > 0;
    if (given.count("tag") > 0) {
        for (const std::string &tag : given["tag"].as<std::vector<std::string>>()) {
            const std::size_t equals = tag.find('=');
            options.reads.tags[tag.substr(0, equals)] = equals == std::string::npos ? "true" : tag.substr(equals + 1);
        }
    }
    for (const char *name : {"zone", "max-lag", "tag", "read-your-writes"})
        if (options.read_port == 0 && options.split_port == 0 && given.count(name) > 0 && !given[name].defaulted())
            throw UsageError(std::string("--") + name + " applies to reads on standbys only",
                             "Give --read-port or --split-port too.");
}

Options options_from(const program::variables_map &given) {
    Options options;
    options.hosts = parse_peers(text_of(given, "hosts"), postgres_port).value_or(std::vector<Endpoint>());
    if (options.hosts.empty())
        throw UsageError("--hosts is missing or invalid", "Give a list such as db1:5432,db2:5432,[2001:db8::3]:5432.");
    options.key_file = text_of(given, "key-file");
    options.listen = listen_addresses(text_of(given, "listen"), !options.key_file.empty());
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
    options.keep_passwords = given.count("keep-passwords") > 0;
    options.wait_timeout = std::chrono::seconds(number_of(given, "wait-timeout", seconds_max));
    options.login_timeout = std::chrono::seconds(number_of(given, "login-timeout", seconds_max));
    options.connections_max = static_cast<std::size_t>(number_of(given, "max-connections", 1000000));
    return options;
}

} // namespace

std::optional<Options> parse_options(const std::vector<std::string> &arguments, std::string &text) {
    const program::options_description known = known_options();
    const int style = program::command_line_style::default_style & ~program::command_line_style::allow_guessing;
    program::variables_map given;
    try {
        program::store(program::command_line_parser(arguments).options(known).positional({}).style(style).run(), given);
    } catch (const program::error &error) {
        throw UsageError(error.what(), "Try \"pg_ha_router --help\".");
    }
    std::ostringstream out;
    if (given.count("help") > 0)
        out << "pg_ha_router gives applications one address for a pg_ha cluster.\n\n"
            << "Usage: pg_ha_router --hosts HOST[:PORT],... [OPTION]...\n\n"
            << known;
    else if (given.count("version") > 0)
        out << "pg_ha_router (pg_ha) " << library_version << "\n";
    text = out.str();
    return text.empty() ? std::optional(options_from(given)) : std::nullopt;
}

} // namespace pg_ha::router
