// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL's programs on this host, which are installed in the same directory as pg_hactl. Only a major upgrade
// uses a second installation.
#pragma once

#include "os/process.hpp"

#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

std::string program_directory();

// The caller's variables may choose a server, a role or session settings. No child gets them all.
enum class Child {
    // It would take them for its own defaults and connections. Variables for TLS and for credential files stay.
    member_server,

    // A server that trusts its socket, or a client of one. It gets no variable of libpq.
    private_server,

    // It logs in as the caller, to a server that pg_hactl names.
    client,
};
os::Environment environment_for(Child child);

// All PGBACKREST_ variables, which would override the options of pg_ha's repository.
void remove_pgbackrest_variables(os::Environment &environment);

// For libpq in this process. No other thread may be connecting or running a program.
void forget_variables(std::initializer_list<const char *> names);

struct Installation {
    std::string directory = program_directory();

    [[nodiscard]] std::string program(const std::string &name) const { return directory + "/" + name; }
    [[nodiscard]] os::Command command(Child child, const std::string &name, std::vector<std::string> arguments) const;

    // Such as 150020. Throws Failure if the programs are missing.
    [[nodiscard]] int version() const;
};

// Returns the output, or throws Failure with `what` and the output's end.
std::string run_or_fail(const os::Command &command, const std::string &what, const std::string &hint = "");

// Runs as root if pg_hactl was started so. Other users need a message bus, which not every host has.
os::Ran systemctl(std::vector<std::string> arguments);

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
