// SPDX-License-Identifier: PostgreSQL
//
// The options of pg_hactl backup setup that a container is started with, and the process that applies them.
// It must never keep a member from starting, and never take a stanza over unless those options ask for it.
#pragma once

#include "cli/backup/repository_arguments.hpp"

namespace pg_ha::cli {

struct ContainerBackups {
    // The words that describe the repository, and the flags that only a cluster's setup takes.
    std::vector<std::string> options, flags;

    // The meaning of `options`, without the secrets.
    RepositoryArguments arguments;

    // The repository that results if the options are applied to `present`. It reads the file with the secrets again,
    // because the user may have corrected it. Throws Failure.
    [[nodiscard]] Repository applied_to(Repository present) const;

    // Throws Failure if the repository is a missing directory, which pgBackRest would take for an empty one.
    void require_mounted() const;

    // The words of "pg_hactl backup setup" with `more` and the options.
    [[nodiscard]] std::vector<std::string> setup_command(const LocalServer &server,
                                                         const std::vector<std::string> &more) const;
};

// Throws Failure with exit_misused.
ContainerBackups parse_container_backups(const std::vector<std::string> &words);

// This file exists while new options have not been applied. The image's health check fails until then.
std::string pending_setup_file(const LocalServer &server);

// Leaves a process behind that repeats the setup until it succeeds. The caller must have no other thread, and must
// become the server.
void start_backup_setup(const ContainerBackups &backups, const LocalServer &server, std::size_t host_count);

} // namespace pg_ha::cli
