// SPDX-License-Identifier: PostgreSQL
#include "session_settings.hpp"

#include <set>
#include <vector>

namespace pg_ha {

namespace {

struct SessionSetting {
    std::string name;
    std::string value;
    std::set<SessionUse> uses;
    int since_version = 0;
};

// A query keeps the site's synchronous_commit: doctor reports that value, and drill measures its effect.
std::vector<SessionSetting> settings_for(SessionUse use, int version) {
    using enum SessionUse;
    const std::set<SessionUse> clients = {query, dump, backup, rewind, peer};
    std::vector<SessionSetting> table = {
        // The timeouts come first, since they also apply to the SET commands.
        {"statement_timeout", use == query ? "300s" : "0", clients},
        {"transaction_timeout", "0", clients, 170000},
        {"lock_timeout", "0", clients},
        {"idle_in_transaction_session_timeout", "0", clients},
        {"idle_session_timeout", "0", clients},
        {"exit_on_error", "off", clients},
        {"exit_on_error", "on", {single_user}},
        {"log_min_error_statement", "panic", {single_user}},
        {"temp_file_limit", "-1", {dump}},
        // A standby refuses serializable transactions, and a default role may lack a privilege.
        {"default_transaction_isolation", "read committed", clients},
        {"default_transaction_read_only", "off", {query, dump, single_user}},
        {"role", "none", {dump, backup, rewind}},
        // With an empty search_path, no user's function or operator can replace a built-in one.
        {"search_path", "", {query, peer, single_user}},
        {"standard_conforming_strings", "on", {query}},
        {"array_nulls", "on", {query, dump}},
        {"transform_null_equals", "off", {query, dump}},
        // The format of a result. The order of day and month stays the site's, as it only applies to what a user types.
        {"DateStyle", "ISO", {query, dump}},
        {"IntervalStyle", "postgres", {query, dump}},
        {"TimeZone", "UTC", {query, dump}},
        {"lc_monetary", "C", {dump}},
        {"lc_numeric", "C", {query}},
        {"bytea_output", "hex", {query}},
        {"extra_float_digits", "1", {query}},
        {"quote_all_identifiers", "off", {query}},
        {"client_min_messages", "error", {peer}},
        // A standby in synchronous_standby_names may be away. An event trigger may forbid DDL, or need its search_path.
        {"synchronous_commit", "local", {ddl}},
        {"session_replication_role", "replica", {ddl}},
        {"event_triggers", "off", {ddl, dump}, 170000},
        // pg_rewind's one big query takes longer to compile than to run.
        {"jit", "off", {rewind}},
    };
    std::erase_if(table, [&](const auto &row) { return !row.uses.contains(use) || version < row.since_version; });
    return table;
}

} // namespace

std::string startup_options(SessionUse use, int version) {
    std::string options;
    for (const SessionSetting &setting : settings_for(use, version)) {
        options += (options.empty() ? "-c " : " -c ") + setting.name + "=";
        for (const char c : setting.value)
            options += c == ' ' ? "\\ " : std::string(1, c);
    }
    return options;
}

std::string set_commands(SessionUse use, int version) {
    std::string commands;
    for (const SessionSetting &setting : settings_for(use, version))
        commands += "SET " + setting.name + " = '" + setting.value + "'; ";
    return commands;
}

} // namespace pg_ha
