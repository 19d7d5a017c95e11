// SPDX-License-Identifier: PostgreSQL
//
// The options of pg_hactl clone, of which join shares those about the copy.
#pragma once

#include "client/conninfo.hpp"

#include <map>
#include <string>

namespace pg_ha::cli {

struct CopyOptions {
    std::string source;                         // name of a member; empty: the server that is asked
    std::string rate;                           // as pg_basebackup's --max-rate
    std::map<std::string, std::string> mapping; // of tablespaces
    std::string wal_directory;                  // empty: in the data directory
};

struct CloneOptions : CopyOptions {
    std::string directory;
    Conninfo from;

    // Empty: Debian's file for that directory, or the file inside it.
    std::string config_file;

    // The file from which to copy the cluster secret, or "-" for standard input.
    // Empty: the secret is already in place, or the source provides it.
    std::string secret_file;

    // The text of the secret, if the caller already has it.
    std::string secret;

    // Settings of the new server.
    std::map<std::string, std::string> settings;

    // Restore the cluster's newest backup if that is possible, instead of copying the source.
    bool prefers_backup = false;

    // For ha_join(): the server keeps its own configuration files, also those in the data directory.
    bool in_place = false;

    bool restored = false;
    bool check_only = false;
    bool no_sync = false;

    // The caller starts the new server, so the user needs no instructions.
    bool caller_starts = false;
};

} // namespace pg_ha::cli
