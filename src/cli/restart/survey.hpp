// SPDX-License-Identifier: PostgreSQL
//
// Queries every data member for what a rolling restart has to know. It changes nothing.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "plan.hpp"
#include "cli/cluster/status.hpp"

#include <map>

namespace pg_ha::cli {

// One run of a member's postmaster.
struct Postmaster {
    Address address;
    std::string started; // in seconds since 1970

    // Why it runs with the previous settings after a restart in place. Empty if it does not.
    std::string failure;

    bool sends_base_backup = false;
};

struct Survey {
    View view;
    RollingServers servers;
    std::map<std::string, Postmaster> postmasters;

    const RollingServer &server(const std::string &name) const; // throws Failure if it has left the cluster
    const RollingServer *primary() const;                       // null if there is none
};

// Throws Failure if a data member cannot be queried.
Survey take_survey(Cluster &cluster);

// A member that is about to load a change of the cluster-wide configuration. Empty if there is none.
std::string member_without_newest_config(Cluster &cluster);

// A possible successor whose schema check has no result yet, or none that the primary knows. Empty if there is none.
// Throws Failure.
std::string unchecked_standby(Cluster &cluster, const Survey &survey);

// A primary ignores the defects of a later release. If a standby has one, this returns the first standby that can take
// over, by priority and then by defects. Empty: the primary chooses. Throws Failure.
std::string successor_for_older_primary(Cluster &cluster, const Survey &survey);

// As Postmaster::started. Throws Failure.
std::string start_time_of(Cluster &cluster, const Address &address);

} // namespace pg_ha::cli
