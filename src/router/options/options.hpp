// SPDX-License-Identifier: PostgreSQL
//
// The options of pg_ha_router, from its command line and its file. All are checked before one takes effect.
#pragma once

#include "core/configuration.hpp"
#include "router/pool/pool_limits.hpp"

#include <chrono>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace pg_ha::router {

enum class SslMode { disable, prefer, require, verify_ca, verify_full };

struct ReadPolicy {
    std::string zone{};
    std::map<std::string, std::string, std::less<>> tags{};
    std::int64_t lag_bytes_max = 0;
};

struct Options {
    std::vector<Endpoint> hosts;
    std::vector<std::string> listen; // numeric addresses
    std::uint16_t port = 0;
    std::uint16_t read_port = 0; // 0: none, as the next two
    std::uint16_t split_port = 0;
    std::uint16_t metrics_port = 0;
    std::string key_file;
    std::string certificate_file;
    std::string private_key_file;
    SslMode ssl_mode = SslMode::prefer;
    std::string root_certificate_file;
    ReadPolicy reads;
    bool read_your_writes = false;
    bool split_asks_primary = true;
    bool keep_passwords = false;
    std::chrono::seconds wait_timeout{};
    std::chrono::seconds login_timeout{};
    std::chrono::seconds shutdown_timeout{};
    std::size_t connections_max = 0;
    std::size_t memory_bytes_max = 0; // 0: it depends on the host
    std::size_t threads = 1;
    PoolLimits pools;
    std::string console_database; // empty: there is no console
    bool only_checks = false;
};

// what() has a line "HINT: ...".
class UsageError : public std::runtime_error {
public:
    UsageError(const std::string &message, const std::string &hint) : std::runtime_error(message + "\nHINT: " + hint) {}
};

// Nothing after --help or --version, whose text is then in `text`. Throws UsageError.
std::optional<Options> parse_options(const std::vector<std::string> &arguments, std::string &text);

} // namespace pg_ha::router
