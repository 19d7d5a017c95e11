// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl join decides by itself with --unattended: where the cluster is now, which name this host takes, and
// when to try again.
//
// Must never remove a member: the primary does that, after this server has caught up.
#pragma once

#include "server_settings.hpp"

#include <chrono>
#include <functional>

namespace pg_ha::cli {

struct FoundCluster {
    Endpoint primary; // its PostgreSQL port
    std::vector<MemberInfo> members;
};

// Asks the seeds in turn, with `login`. Throws Failure with the answer of each if none leads to a primary.
FoundCluster find_cluster(const std::vector<Endpoint> &seeds, Conninfo login);

// `wanted`, or `wanted` with a number if an unreachable member at another address has that name. Such a member may
// return, so the cluster lets no other server take its place.
std::string free_name(const std::string &wanted, const Endpoint &peer, const std::vector<MemberInfo> &members);

// Repeats `attempt` until it succeeds, and reports each new failure. Throws the last Failure after `timeout`, unless
// that is zero.
void repeat_until_done(std::chrono::seconds timeout, const std::function<void()> &attempt);

} // namespace pg_ha::cli
