// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl switchover, pause, resume, fence, unfence and remove: the SQL functions of the same names, called where they have to be
// called.  Any member may be named; the primary is found through it.
//
// Must never say that something was done which the cluster did not say, and never ask for anything twice: whether a
// lost connection took the request along is looked up, not guessed.
#pragma once

#include "cluster.hpp"
#include "switchover_options.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

enum class Order { switchover,
                   pause,
                   resume,
                   remove,
                   fence,
                   unfence };
struct OrderOptions {
    Order order = Order::switchover;
    Conninfo conninfo;
    std::string name;     // of the member, or of whom to hand over to; empty: the best.
    std::string reason{}; // of a fence
    bool dry_run = false; // of a switchover
    bool json = false;    // of its dry run
    SwitchoverOptions switchover{};
};
int run_order(const OrderOptions &options); // throws Failure

// Returns when the new primary accepts writes. `to`: its name; empty: the best standby. Throws Failure.
// It does not warn of the `expected_defect`, which the caller is about to fix.
void switch_over(Cluster &cluster, const std::string &to, const SwitchoverOptions &options, const std::string &expected_defect = "");

// Sets pg_ha.end_lock_holders for the session's switchover or its check.
void set_end_lock_holders(Session &session, bool value);

} // namespace pg_ha::cli
