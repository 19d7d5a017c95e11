// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl create: the server on this host becomes the first member of a new cluster.  If there is none it is made; if it
// holds data, that stays as it is.
//
// Must never restart a server that holds data without being told.
#pragma once

#include "setup.hpp"

namespace pg_ha::cli {

struct CreateOptions : SetupOptions {
    std::string cluster_name; // empty: as it is
    bool keeps_config_local = false;
    bool takes_over_backups = false;
    bool shows_status = true;
};
bool create_cluster(const CreateOptions &options, const LocalServer &server); // true: new settings wait for a restart; throws Failure

// Waits for the members' role and creates the extension, in a cluster that a promotion has started. It can be repeated.
void create_cluster_objects(const LocalServer &server, Session &session);

// How other members will log in to the first one.
struct FirstLogin {
    std::string role;
    bool is_own_role = false; // pg_ha creates it
    std::string conninfo;     // for pg_ha.replication_conninfo
    HbaChange hba;
};
// Only a cluster that `is_new` gets TLS here, because the other members of an existing one may not have it.
FirstLogin plan_first_login(const ReadSetting &planned, const std::string &password_file, const std::vector<std::string> &networks, bool is_new);

// Whether the limits are those that limits_with_needs() makes of postgresql.conf, as after leave, which keeps them.
bool has_needs_already(const LocalServer &server);

} // namespace pg_ha::cli
