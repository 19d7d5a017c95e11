// SPDX-License-Identifier: PostgreSQL
//
// Moves the entries of a stopped server's data directory. server_data.hpp adds its tablespaces and a separate pg_wal.
//
// The data directory may be a mount point, or on an overlay. pg_wal leaves first and arrives last, so a server
// cannot start with a mixture. Each function can be interrupted and repeated, is durable when it returns, and throws
// std::system_error. None of them removes a file before its copy has been flushed.
#pragma once

#include <array>
#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

// PostgreSQL's own, besides global and pg_wal.
inline constexpr std::array data_subdirectories = {"base",         "pg_commit_ts", "pg_dynshmem", "pg_logical",
                                                   "pg_multixact", "pg_notify",    "pg_replslot", "pg_serial",
                                                   "pg_snapshots", "pg_stat",      "pg_stat_tmp", "pg_subtrans",
                                                   "pg_tblspc",    "pg_twophase",  "pg_xact"};

// Moves a file, link or directory, if it exists, also across file systems and out of an overlay's lower layer.
// A relative link keeps its destination.
void move_entry(const std::string &name, const std::string &from, const std::string &to);

// The same for several entries, with one flush of the two directories.
void move_named_entries(const std::vector<std::string> &names, const std::string &from, const std::string &to);

// Moves PostgreSQL's directories to `place`. Settings, certificates and logs stay.
void take_out(const std::string &data, const std::string &place);

// The reverse, with the backup label. The caller makes sure that `data` has no other server's directories.
void put_in(const std::string &place, const std::string &data);

// The entries of a directory, without lost+found and kept data.
std::vector<std::string> contents_of(const std::string &directory);

// Moves the contents_of() a directory, including the settings. PG_VERSION moves last, so it shows where they are.
void take_everything_out(const std::string &directory, const std::string &place);
void put_everything_in(const std::string &place, const std::string &directory);

// A rejoin takes PostgreSQL's directories out to a place inside the data directory, where pg_rewind cannot overwrite
// the server's own files. A copy of the control file stays, so that a start gets as far as loading pg_ha.
std::string hidden_directory(const std::string &data);
void hide(const std::string &data);
void bring_back(const std::string &data);

// What a rejoin keeps in the data directory until it has finished.
inline constexpr std::array rejoin_entries = {"pg_ha.rejoin",   "pg_ha.clone",  "pg_ha.old",  "pg_ha.changes",
                                              "pg_ha.manifest", "pg_ha.places", "pg_ha.links"};

// An entry of take_out() that is a mount point, and so cannot move. Empty if there is none.
std::string find_inner_mount_point(const std::string &data);

} // namespace member_files
} // namespace pg_ha
