// SPDX-License-Identifier: PostgreSQL
#include "session_defaults.hpp"

namespace pg_ha {
inline namespace client {

namespace {

struct SessionDefault {
    const char *assignment;
    int since_version = 0;
};

// synchronous_commit is left alone: doctor reports the site's value, and drill measures its effect.
constexpr SessionDefault overrides[] = {
    // The timeouts come first, since they also apply to these commands.
    {"statement_timeout = '300s'"},
    {"transaction_timeout = 0", 170000},
    {"lock_timeout = 0"},
    {"idle_in_transaction_session_timeout = 0"},
    {"idle_session_timeout = 0", 140000},
    {"exit_on_error = off"},

    {"default_transaction_isolation = 'read committed'"},
    {"default_transaction_read_only = off"},

    // The meaning of a query. With an empty search_path, no user's function or operator can replace a built-in one.
    {"search_path = ''"},
    {"standard_conforming_strings = on"},
    {"array_nulls = on"},
    {"transform_null_equals = off"},

    // The format of a result. The order of day and month stays the site's, as it only applies to what a user types.
    {"DateStyle = ISO"},
    {"IntervalStyle = postgres"},
    {"TimeZone = 'UTC'"},
    {"bytea_output = hex"},
    {"extra_float_digits = 1"},
    {"lc_numeric = 'C'"},
    {"quote_all_identifiers = off"},
};

} // namespace

std::string session_defaults(int server_version, const std::string &server_encoding) {
    std::string commands;
    for (const SessionDefault &setting : overrides)
        if (server_version >= setting.since_version)
            commands.append("SET ").append(setting.assignment).append("; ");
    // The server cannot convert these two encodings to UTF-8.
    const bool converts = server_encoding != "SQL_ASCII" && server_encoding != "MULE_INTERNAL";
    return commands + "SET client_encoding = " + (converts ? "'UTF8'" : "'SQL_ASCII'");
}

} // namespace client
} // namespace pg_ha
