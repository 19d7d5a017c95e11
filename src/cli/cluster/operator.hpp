// SPDX-License-Identifier: PostgreSQL
//
// The switchover and its dry run.  Any member may be named; the primary is found through it.
//
// Must never say that something was done which the cluster did not say, and never ask for anything twice: whether a
// lost connection took the request along is looked up, not guessed.
#pragma once

#include "cluster.hpp"
#include "switchover_options.hpp"

#include <string>

namespace pg_ha::cli {

// Returns when the new primary accepts writes. `to`: its name; empty: the best standby. Throws Failure.
// It does not warn of the `expected_defect`, which the caller is about to fix.
void switch_over(Cluster &cluster, const std::string &to, const SwitchoverOptions &options, const std::string &expected_defect = "");

// Prints what that switchover would do. Throws Failure if it would be refused.
void foresee_switchover(Cluster &cluster, const std::string &to, const SwitchoverOptions &options, bool json);

// Sets pg_ha.end_lock_holders for the session's switchover or its check.
void set_end_lock_holders(Session &session, bool value);

} // namespace pg_ha::cli
