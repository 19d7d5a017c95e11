// SPDX-License-Identifier: PostgreSQL
#include "copy_checks.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <cstdlib>

namespace pg_ha::cli {

namespace {

// An SQL condition. Names in shared catalogs may have any encoding, so they are compared as bytes.
std::string is_login_role(const std::string &name) {
    std::string bytes;
    for (const unsigned char byte : name)
        bytes += "\\\\" + std::to_string(byte / 64) + std::to_string(byte / 8 % 8) + std::to_string(byte % 8);
    return "rolcanlogin AND namesend(rolname) = E'" + bytes + "'::bytea";
}

} // namespace

// A stanza can have backups from before the cluster was created.
void check_can_be_member(PrivateServer &copy, const std::string &role) {
    const char *chosen = std::getenv("PGUSER");
    const std::string superuser = chosen != nullptr && *chosen != '\0' ? chosen : system_user_name();
    std::string query = "SELECT 'extension'::name AS name FROM pg_extension WHERE extname = 'pg_ha'";
    query += " UNION SELECT 'update' FROM pg_available_extensions WHERE name = 'pg_ha' AND default_version IN"
             " (SELECT installed_version UNION SELECT target FROM pg_extension_update_paths('pg_ha')"
             " WHERE source = installed_version AND path IS NOT NULL)";
    query += " UNION SELECT 'role' FROM pg_authid WHERE (rolreplication OR rolsuper) AND " + is_login_role(role);
    query += " UNION SELECT 'superuser' FROM pg_authid WHERE rolsuper AND " + is_login_role(superuser);
    const std::vector<std::string> found = copy.query_names(query, "postgres");
    const auto lacks = [&found](const char *name) { return std::ranges::count(found, name) == 0; };
    const char *hint = "Restore a later time, or follow docs/manual-restore.md.";
    if (lacks("extension"))
        throw Failure("the database \"postgres\" had no extension pg_ha at that time", hint);
    if (lacks("update"))
        throw Failure("the extension pg_ha had a version at that time that this release cannot update",
                      "Install the release of pg_ha that ran then, or a later one.");
    if (!role.empty() && lacks("role"))
        throw Failure("the members' role \"" + role + "\" could not log in at that time", hint);
    if (lacks("superuser"))
        throw Failure("the role \"" + superuser + "\" could not log in as a superuser at that time",
                      "Name a superuser of that time in PGUSER, or restore another time.");
}

void check_fits_settings(const std::string &copy, const LocalServer &server) {
    const std::size_t prepared = os::entries(copy + "/pg_twophase").size();
    if (prepared > 0 && prepared > number(server.setting("max_prepared_transactions").value_or("0")))
        throw Failure("the restored data has more prepared transactions than max_prepared_transactions allows",
                      "Set it to at least " + std::to_string(prepared) + " on all members.");
}

} // namespace pg_ha::cli
