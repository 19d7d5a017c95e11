// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl site: which servers vote, where a cluster stands at two places.  Those of the other place follow without a vote, so
// no cut between the places and no loss of one makes a second primary.
//
// Must never take votes away before those who get them can elect, and never force anything that was not asked for.
#pragma once

#include "client/conninfo.hpp"
#include "switchover_options.hpp"

#include <set>
#include <string>

namespace pg_ha::cli {

enum class SiteOrder { switchover, // the primary is there, and hands over
                       failover }; // it is lost with its site
struct SiteOptions {
    SiteOrder order = SiteOrder::switchover;
    Conninfo conninfo;
    std::set<std::string> to; // names of the servers that shall vote
    bool accept_data_loss = false;
    SwitchoverOptions switchover{};
};
int run_site(const SiteOptions &options); // throws Failure

} // namespace pg_ha::cli
