// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl clone: a new standby from a running member, by pg_basebackup, or from a directory that was
// restored from a backup.  Whatever can be checked is checked before anything is written.
//
// Must never touch a directory that it did not make, and never leave one behind that PostgreSQL would
// open although it is not complete.
#pragma once

#include "cli/command/command_line.hpp"
#include "clone_source.hpp"

namespace pg_ha::cli {

CloneOptions parse_clone(CommandLine &line);
int run_clone(const CloneOptions &options); // throws Failure

class CloneTarget;
// That the copy has a place for each of its parts, enough disk space, and a WAL sender.  `vacated` is a directory that will be
// empty by then.  Throws Failure.
void check_copy(CloneSource &source, const CloneOptions &options, const CloneTarget &target, const std::string &vacated = "");

} // namespace pg_ha::cli
