// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl clone: a new standby from a running member, by pg_basebackup, or from a directory that was
// restored from a backup.  Whatever can be checked is checked before anything is written.
//
// Must never touch a directory that it did not make, and never leave one behind that PostgreSQL would
// open although it is not complete.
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
    std::string config_file;                     // empty: Debian's for that directory, or the one inside it
    std::string secret_file;                     // the cluster's secret, to be copied; "-": standard input; empty: it is there, or the source gives it
    std::string secret;                          // its text, where the caller has it already
    std::map<std::string, std::string> settings; // that the new server shall have
    bool restored = false;
    bool check_only = false;
    bool no_sync = false;
    bool caller_starts = false; // the new server, so its user need not be told how
};

int run_clone(const CloneOptions &options); // throws Failure

struct CloneSource;
void check_mapping(const CloneSource &source, const CloneOptions &options); // its tablespaces exist; throws Failure
void check_space(const CloneSource &source, const CloneOptions &options);   // for the copy; throws Failure

} // namespace pg_ha::cli
