// SPDX-License-Identifier: PostgreSQL
//
// Removing from a host's files what create, join and the server have added. Each function can be repeated.
//
// Must never change what clients see: the cluster-wide settings and pg_hba.conf lines become the server's own.
// Nothing that it keeps may depend on what it removes.
#pragma once

#include "cli/host/local_server.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

// The text of pg_hba.conf or pg_ident.conf without the members' lines, and without the markers of the cluster's block.
std::string without_member_rules(const std::string &text);

// The files that remove_library() and remove_member_rules() replace. Throws Failure if one cannot be replaced.
void check_can_edit_configuration(const LocalServer &server);

// From shared_preload_libraries. It also inlines the cluster's settings.
void remove_library(const LocalServer &server);

void remove_member_rules(const LocalServer &server);

// The replication slots whose names begin with `prefix`. The server must be stopped.
void remove_slots(const LocalServer &server, const std::string &prefix);

// pg_ha's replication slots and its files in the data directory. The server must be stopped.
void remove_data_traces(const LocalServer &server);

// The secret, the password and the state. Saved WAL stays.
void remove_member_state(const LocalServer &server);

// Last, because they say where the state is.
void remove_pg_ha_settings(const LocalServer &server);

// What is left on this host, as one line each.
std::vector<std::string> kept_traces(const LocalServer &server, const std::string &state_directory,
                                     const std::string &secret_file);

} // namespace pg_ha::cli
