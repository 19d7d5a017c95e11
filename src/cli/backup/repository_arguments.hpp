// SPDX-License-Identifier: PostgreSQL
//
// The options that name a repository, for a setup or a restore, and the first contact with it.
#pragma once

#include "cli/command/command_line.hpp"
#include "setup_options.hpp"

namespace pg_ha::cli {

struct RepositoryArguments {
    std::string stanza;
    std::string secrets_file;
    SetupChanges changes;

    void declare(CommandLine &line);
    void check(const CommandLine &line) const; // after parsing

    // Root calls this before it becomes the server's user.
    void read_secrets();

    // For a restore, which inherits no option: refuses an incomplete repository, and one beside --second.
    static void check_names_source(const CommandLine &line, Which which);

    // The repository that these options alone describe. It is staged, and has no file yet.
    [[nodiscard]] Repository repository_in(const std::string &state_directory) const;

    // The name of one of these options that was given, or null.
    static const char *any_given(const CommandLine &line);
};

// Later than every ID of its kind on this host, whatever the clock says.
std::string new_repository_id(const std::string &stanza, Which which, const std::optional<Repository> &newest);

// Throws Failure within seconds if pgBackRest is too old, or an object store does not answer.
void require_reachable(const Repository &repository);

} // namespace pg_ha::cli
