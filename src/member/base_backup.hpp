// SPDX-License-Identifier: PostgreSQL
//
// Copies a running server with pg_basebackup.
#pragma once

#include "os/process.hpp"

#include <map>
#include <string>
#include <vector>

namespace pg_ha {
inline namespace member_files {

struct BaseBackup {
    std::string program_directory;
    os::Command source = {}; // the options and variables that name the source and log in to it
    std::string directory = {};
    std::string wal_directory = {}; // empty: inside the copy

    // From the source's location of a tablespace to the directory for its copy.
    std::map<std::string, std::string> tablespaces = {};

    std::vector<std::string> options = {};
    bool is_flushed = true;
};

// The copy is durable if the status is 0. It fails as soon as the arriving WAL leaves too little disk space for the
// rest. Throws os::Stopped, and std::system_error if the flush fails.
os::Ran take_base_backup(const BaseBackup &backup, os::Echo echo, const os::Hear &hear);

} // namespace member_files
} // namespace pg_ha
