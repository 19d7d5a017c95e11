// SPDX-License-Identifier: PostgreSQL
//
// The member to clone from: found, asked, and tried with the same role and the same protocol that the copy
// will use.  Nothing is written anywhere.
#pragma once

#include "server_settings.hpp"
#include "client/session.hpp"

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace pg_ha::cli {

// The options of pg_hactl clone, of which join shares those about the copy.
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

struct Tablespace {
    std::string name, location;
    std::uint64_t bytes = 0;
    bool size_known = false;
};

struct CloneSource {
    std::unique_ptr<Session> session;
    std::string system_identifier, timeline; // as IDENTIFY_SYSTEM tells them
    std::vector<MemberInfo> members;         // empty: the role may not read ha_members
    std::uint64_t bytes = 0;                 // of all databases, those in tablespaces included
    std::vector<Tablespace> tablespaces;
};

struct FoundCluster {
    Endpoint primary; // its PostgreSQL port
    std::vector<MemberInfo> members;
};

// Asks the seeds in turn, with `login`. Throws Failure with the answer of each if none leads to a primary.
FoundCluster find_cluster(const std::vector<Endpoint> &seeds, Conninfo login);

// Throws Failure.
CloneSource open_source(const CloneOptions &options, int local_version);
// Two walsenders and a slot for the copy.  Throws Failure.
void check_room_on_source(CloneSource &source);

std::vector<MemberInfo> members_of(const Answer &ha_members); // pure

} // namespace pg_ha::cli
