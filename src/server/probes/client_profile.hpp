// SPDX-License-Identifier: PostgreSQL
//
// What has to be equal on the members, so that a client that works on the primary works on its successor. Settings
// that only tune performance are left out, because hosts may differ on purpose.
#pragma once

#include "shared/readiness_report.hpp"

#include <algorithm>
#include <optional>
#include <string_view>

namespace pg_ha {

// The positions are part of the wire format, so new entries go at the end.
inline constexpr std::array client_profile_entries = {
    "pg_hba.conf",
    "pg_ident.conf",
    "custom_settings",
    "ssl",
    "pg_ha.routers",
    "pg_ha.router_key_file",
    "shared_preload_libraries",
    "session_preload_libraries",
    "wal_level",
    "archive_mode",
    "track_commit_timestamp",
    "search_path",
    "TimeZone",
    "DateStyle",
    "IntervalStyle",
    "lc_monetary",
    "lc_numeric",
    "lc_time",
    "default_text_search_config",
    "default_transaction_isolation",
    "default_transaction_read_only",
    "standard_conforming_strings",
    "transform_null_equals",
    "bytea_output",
    "extra_float_digits",
    "row_security",
    "lo_compat_privileges",
    "statement_timeout",
    "lock_timeout",
    "transaction_timeout",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "ssl_min_protocol_version",
    "ssl_cert_file",
    "ssl_ca_file",
    "ssl_crl_file",
    "sync_replication_slots",
};
static_assert(client_profile_entries.size() <= std::tuple_size_v<ClientProfile>);

// Returns nothing for a name that is not compared. Its position stays 0, which no release counts as a difference.
inline std::optional<std::size_t> profile_position(std::string_view name) {
    // pg_ha turns it off, but a member of release 1.6 needs it on. pg_ha.ignored_checks may still name it.
    if (name == "sync_replication_slots")
        return std::nullopt;
    const auto *entry = std::ranges::find(client_profile_entries, name);
    if (entry == client_profile_entries.end())
        return std::nullopt;
    return entry - client_profile_entries.begin();
}

} // namespace pg_ha
