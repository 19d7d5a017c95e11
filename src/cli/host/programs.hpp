// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL's programs on this host, which are installed in the same directory as pg_hactl. Only a major upgrade
// uses a second installation.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

std::string program_directory();

struct Installation {
    std::string directory = program_directory();

    [[nodiscard]] std::string program(const std::string &name) const { return directory + "/" + name; }

    // Such as 150020. Throws Failure if the programs are missing.
    [[nodiscard]] int version() const;
};

// The command without the variables by which the caller has chosen a server, a role or session settings for clients.
// For every command that runs a PostgreSQL server, which would take those for its own defaults and connections.
// Variables for TLS and for credential files stay. The command may begin with options and assignments for env(1).
std::vector<std::string> without_client_variables(const std::vector<std::string> &command);

// The version() of pg_hactl's own installation.
int local_version();

// Debian's configuration file for a data directory in Debian's layout, or empty for any other.
std::string debian_config_file(const std::string &data_directory);

// The text as one word for a shell, always in quotes.
std::string shell_word(const std::string &text);

// The text as one argument of a shell command for the user to copy, in quotes if it needs them.
std::string shell_argument(const std::string &text);

// The shell command with which a user joins the cluster of the PostgreSQL server at this address.
std::string join_command_for(const std::string &host, const std::string &port);

// The shell command with which a user starts the server.
std::string start_command(const std::string &data_directory, const std::string &config_file);

// The value of a setting according to a configuration file, or nothing for a custom setting that is not in it.
// Throws Failure, with the file and line of the error, if PostgreSQL cannot read the configuration.
std::optional<std::string> read_setting(const std::string &config_file, const std::string &name,
                                        const Installation &installation = {});

// Whether the configuration names a port, which then overrides PGPORT.
bool sets_port(const std::string &config_file);

} // namespace pg_ha::cli
