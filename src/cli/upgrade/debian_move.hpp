// SPDX-License-Identifier: PostgreSQL
//
// Debian has the major version in a cluster's name, paths and unit. An upgrade renames the cluster, so that no old one
// is left to be started or dropped, and the port stays.
#pragma once

#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// As find_local_server(), but it also finds a cluster by the name that it had in another version.
LocalServer find_renamed_server(const std::string &directory);

// A path on the file system of the data that is the same for all versions: "/var/lib/postgresql/main". It is the data
// directory itself unless that moves.
std::string versionless_path(const LocalServer &server);

// The server as it is named under another version. Outside Debian's layout, only the installation changes.
LocalServer server_of_version(LocalServer server, unsigned major, const Installation &installation);

// Replaces the names and paths of one cluster in a configuration file.
std::string with_paths_of(std::string text, const LocalServer &from, const LocalServer &to);

std::string advice_to_free_port(const LocalServer &former); // a line of output; empty outside Debian's layout

// These do nothing outside Debian's layout. The first throws Failure, and returns true if an empty cluster is in the
// way.
bool check_can_rename(const LocalServer &from, const LocalServer &to);
void drop_empty_cluster(const LocalServer &from, const LocalServer &to);

// After an interruption, it can be called again in either direction.
void rename_cluster(const LocalServer &from, const LocalServer &to);

} // namespace pg_ha::cli
