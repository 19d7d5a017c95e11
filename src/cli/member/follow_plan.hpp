// SPDX-License-Identifier: PostgreSQL
//
// What the server on this host needs to follow another site: the checks, and the files to write.
//
// A plan changes nothing, here or on the source. The server keeps its own configuration files. So it never gets the
// source's archive_command, with which it could write into the source's archive after a promotion.
#pragma once

#include "driver/following.hpp"
#include "driver/password_file.hpp"
#include "driver/rejoin_journal.hpp"
#include "invitation.hpp"
#include "setup.hpp"

namespace pg_ha::cli {

struct FollowOptions : SetupOptions {
    // The source's hosts and its replication login.
    Conninfo source{};

    // For a server that joins a following site: that site's invitation, and one of its servers.
    std::optional<Invitation> invitation{};
    Endpoint follower{};

    // For ha_follow() and ha_join(): the server has no user data, although it has the extension.
    bool is_empty = false;

    // The user has agreed that the server's data may be rewound.
    bool is_confirmed = false;

    // The server is only stopped and prepared; or it is started, but need not stream.
    bool leaves_stopped = false;
    bool awaits_stream = true;

    // The user has said that the source's other standbys cannot become its primary.
    bool accepts_unlisted_standbys = false;
};

struct FollowPlan {
    // The server has an earlier copy of the source's data, which it keeps.
    bool keeps_data = false;

    Settings settings; // that change

    // By path. They do not include the source_file, which makes the server a follower.
    std::map<std::string, std::string> files;
    Source source;

    // For the other hosts of this site.
    Invitation invitation;

    // A request for the first copy, with all files.
    RejoinJournal copy;
};

// Throws Failure with all reasons for a refusal, and prints warnings.
FollowPlan plan_following(const LocalServer &server, const FollowOptions &options, Refusals refusals = {});

// Gives a stopped follower other hosts of its source, or another password. The source need not be reachable.
void store_source(const LocalServer &server, const Conninfo &given);

} // namespace pg_ha::cli
