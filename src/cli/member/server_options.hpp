// SPDX-License-Identifier: PostgreSQL
//
// Groups of options that create, join, clone and run share. Each constructor declares the options, and each fill()
// checks and stores their values after CommandLine::parse().
#pragma once

#include "cli/command/command_line.hpp"
#include "clone_source.hpp"
#include "setup.hpp"

namespace pg_ha::cli {

// Adds each NAME=VALUE of -c to `settings`.
void add_settings(const CommandLine &line, const std::vector<std::string> &assignments, Settings &settings);

// The name, addresses and other settings of a new server.
class IdentityArguments {
public:
    IdentityArguments(CommandLine &line, const char *name_help);
    void fill(const CommandLine &line, Settings &settings) const;

private:
    Settings by_option_;
    std::vector<std::string> assignments_;
};

// How the data is copied.
class CopyArguments {
public:
    CopyArguments(CommandLine &line, CopyOptions &copy);
    void fill(const CommandLine &line, CopyOptions &copy) const;

private:
    std::vector<std::string> mappings_;
};

// The options of both create and join.
class SetupArguments {
public:
    SetupArguments(CommandLine &line, SetupOptions &setup);
    void fill(const CommandLine &line, SetupOptions &setup) const;

private:
    IdentityArguments identity_;
    unsigned router_port_ = 0;
};

} // namespace pg_ha::cli
