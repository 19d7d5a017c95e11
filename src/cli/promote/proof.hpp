// SPDX-License-Identifier: PostgreSQL
//
// The proof that a following site may be promoted: the source has stopped writing, and all its WAL has arrived.
// It does no I/O. Whatever is unknown counts against the promotion.
#pragma once

#include "driver/following.hpp"

namespace pg_ha::cli {

struct SourceFacts {
    // The report of each host of the source, if all of them are followers now.
    std::vector<SiteReport> as_followers{};

    // The caller has paused the source's elections, and has made its primary a follower.
    bool is_stopped_by_caller = false;
};

// Why a promotion of the reporting server may lose commits, or give two primaries. Empty if it cannot.
std::string why_unproven(const SiteReport &site, const SourceFacts &source);

// The part of that which concerns only the other followers of this site.
std::string why_site_is_not_ready(const SiteReport &site);

// Why even a forced promotion has to wait. Empty if it need not.
std::string why_not_forcible(const SiteReport &site);

bool streams_from_primary(const SiteReport &site);

} // namespace pg_ha::cli
