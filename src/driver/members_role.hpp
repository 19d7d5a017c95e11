// SPDX-License-Identifier: PostgreSQL
//
// The role that pg_hactl create and ha_invite() create, with which members stream, rewind and clone.
#pragma once

#include <array>

namespace pg_ha {

inline constexpr const char *members_role = "ha_replicator";
inline constexpr std::size_t generated_password_length = 64; // hexadecimal digits

inline constexpr const char *rewind_privileges =
    "EXECUTE ON FUNCTION pg_catalog.pg_ls_dir(text,boolean,boolean), pg_catalog.pg_stat_file(text,boolean), "
    "pg_catalog.pg_read_binary_file(text), pg_catalog.pg_read_binary_file(text,bigint,bigint,boolean)";

// In the database postgres: to see the cluster, to read a member's files for join and doctor, and for pg_rewind.
inline constexpr std::array members_privileges = {
    "CONNECT ON DATABASE postgres",
    "pg_monitor",
    "SELECT ON pg_catalog.pg_hba_file_rules, pg_catalog.pg_ident_file_mappings, pg_catalog.pg_file_settings",
    "EXECUTE ON FUNCTION pg_catalog.pg_hba_file_rules(), pg_catalog.pg_ident_file_mappings(), "
    "pg_catalog.pg_show_all_file_settings()",
    rewind_privileges,
};

} // namespace pg_ha
