// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl run: the first process of a container.  Where the volume is empty it makes this server a member, then it becomes
// PostgreSQL.
//
// Nobody keeps a record of what exists, so the volumes are the record.  A cluster is made only if every host that is named
// says that it is new: a member that is down, or cut off, does not say that, so a lost volume never makes a second cluster.
// A host with earlier data anywhere in its volume is not new, and the first host also checks the backup repository.
#pragma once

#include "cli/command/command_line.hpp"
#include "container_backups.hpp"
#include "core/configuration.hpp"
#include "cli/host/member_settings.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

struct ContainerOptions {
    std::string directory;
    std::vector<Endpoint> hosts; // the first one makes the cluster
    std::size_t self = 0;        // in `hosts`
    std::string password;        // of the superuser, on every host
    Settings settings;           // of this server, each time it starts
    std::optional<ContainerBackups> backups;
    Conninfo source; // empty, or the site that a new cluster follows first
    std::string scripts = "/docker-entrypoint-initdb.d";
};

ContainerOptions parse_container(CommandLine &line);

} // namespace pg_ha::cli
