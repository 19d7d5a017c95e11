// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl clone: a new standby from a running member, by pg_basebackup, or from a directory that was
// restored from a backup.  Whatever can be checked is checked before anything is written.
//
// Must never touch a directory that it did not make, and never leave one behind that PostgreSQL would
// open although it is not complete.
#pragma once

#include "cli/command/command_line.hpp"
#include "clone_options.hpp"

namespace pg_ha::cli {

int run_clone(const CloneOptions &options); // throws Failure

struct CloneSource;
void check_mapping(const CloneSource &source, const CloneOptions &options); // its tablespaces exist; throws Failure
void check_space(const CloneSource &source, const CloneOptions &options);   // for the copy; throws Failure

CloneOptions parse_clone(CommandLine &line);

} // namespace pg_ha::cli
