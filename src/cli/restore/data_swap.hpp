// SPDX-License-Identifier: PostgreSQL
//
// Exchanges the data of a stopped member. Only PostgreSQL's directories move. The configuration files, certificates
// and logs stay, so the member keeps its name and address whichever host the backup came from.
//
// Each function can be interrupted and repeated. Only remove_old_data() may remove old data.
#pragma once

#include "cli/host/local_server.hpp"
#include "member/server_data.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

// Where a tablespace goes. One that the member no longer has gets a directory beside the data directory.
std::string tablespace_directory(const std::string &data, const OuterDirectories &outer, const std::string &oid);

// Throws Failure if the data could not be set aside by renaming.
void check_can_swap(const std::string &data);

// A restore would take it for the tablespace of the same OID. Throws Failure.
void check_has_no_stale_tablespace(const std::string &data);

// With its tablespaces.
std::uint64_t data_bytes(const std::string &data);

// The time in UTC, with milliseconds: "20261227T084500123".
std::string new_restore_id();

std::string old_data_directory(const std::string &data, const std::string &restore_id);
ServerData old_data(const std::string &data, const OuterDirectories &outer, const std::string &restore_id);

// The result is a complete data directory, which starts read-only and without pg_ha.
void set_old_data_aside(const LocalServer &server, const ServerData &old);

// Empties the directory of a server that holds no data.
void set_new_server_aside(const std::string &data);

// Throws Failure if another program has filled the data directory since, before `copy` was installed.
void check_is_vacant(const std::string &data, const std::string &copy);

// The copy in `place`, ready to be installed. Creates the tablespace_directory() of each tablespace that `outer` lacks.
// One that the replay has created is still a directory in pg_tblspc, which standbys and pgBackRest refuse.
ServerData finished_copy(const std::string &place, const std::string &data, OuterDirectories outer);

// Of all restores, oldest first.
std::vector<std::string> old_data_directories(const std::string &data);

void remove_old_data(const std::string &old_directory);

} // namespace pg_ha::cli
