// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl join: the server on this host becomes a member of the cluster that another host is in.  It is checked against
// the cluster, gets its settings, is cloned, and started.
//
// Must never remove data: a fresh server's is set aside, and one that holds something is refused.
#pragma once

#include "cli/command/command_line.hpp"
#include "core/configuration.hpp"
#include "invitation.hpp"
#include "new_server.hpp"
#include "setup.hpp"

namespace pg_ha::cli {

struct JoinOptions : SetupOptions, CopyOptions {
    Endpoint member;                          // any, at its PostgreSQL port
    std::string invitation;                   // a file; "-": standard input; empty: by ssh, or typed in
    std::string superuser_password;           // with it the member itself is asked for the invitation
    bool superuser_has_tls = false;           // that login must bind the channel
    std::optional<Invitation> own_invitation; // of a member that joins again
    bool caller_starts = false;               // the server, when it is ready

    // All hosts of the command line. One of them, or the primary that they name, becomes `member`.
    std::vector<Endpoint> seeds;

    bool unattended = false;
    unsigned timeout = 3600; // seconds for which an unattended join tries again; 0: no limit
};
int run_join(const LocalServer &server, JoinOptions options); // throws Failure

// The first of the seeds that is not this server, and is reachable. Throws Failure.
Endpoint reachable_seed(const LocalServer &server, const JoinOptions &options);

// For ha_join(): finds the primary, and runs the checks of a join that keeps the server's configuration files. Throws
// Failure with these and the `earlier` refusals, or calls `then`.
void check_join_in_place(const LocalServer &server, JoinOptions options, const Refusals &earlier,
                         const std::function<void(NewServer &, const HbaChange &)> &then);

JoinOptions parse_join(CommandLine &line);

} // namespace pg_ha::cli
