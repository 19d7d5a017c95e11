// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl follow: the server on this host becomes a follower of another site. An empty server gets a copy. A server
// with an earlier copy keeps it, and its node worker rewinds or re-clones it if it has to.
//
// Must never replace data without the user's consent, except as the source's own failovers do.
#pragma once

#include "follow_plan.hpp"

namespace pg_ha::cli {

int run_follow(const LocalServer &server, FollowOptions options); // throws Failure

// For a follower that is set up already: starts it, and waits until it streams.
int resume_following(const LocalServer &server, const FollowOptions &options);

// True if run_follow() would continue a copy or a rewind, and then needs no source.
bool has_unfinished_copy(const LocalServer &server);

} // namespace pg_ha::cli
