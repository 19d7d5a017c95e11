// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl status and watch: the cluster as its members tell it.  Of those that can be reached the one
// that knows most is believed: one with a quorum and a primary before one that is cut off.
//
// Must never call a cluster healthy because something could not be read.
#pragma once

#include "backup_summary.hpp"
#include "cli/command/command_line.hpp"
#include "cli/host/local_server.hpp"
#include "client/failure.hpp"
#include "client/session.hpp"
#include "cluster.hpp"
#include "verdicts.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

struct UnfinishedCommand {
    std::string text, hint;
};
using FindUnfinished = std::vector<UnfinishedCommand> (*)(const LocalServer &);

struct Trouble {
    std::string member, check, problem, hint;
};

struct View {
    Answer cluster{{}, {}};              // one row of ha_cluster, and the same as `json`
    Answer members{{}, {}};              // rows of ha_members
    Answer troubles{{}, {}};             // rows of ha_health with a problem: of the member that was asked
    Answer last_failover{{}, {}};        // at most one row of ha_failovers
    std::vector<Trouble> other_troubles; // of the other members; only status and watch query them
    Verdicts verdicts;
    BackupSummary backups, second_backups;
    std::string members_json, troubles_json;
    std::string asked;                         // name of the member
    std::vector<UnfinishedCommand> unfinished; // on this host; only status and watch look for them
};

struct Health {
    ExitStatus status = exit_done; // exit_done, exit_failed (degraded) or exit_no_primary
    std::vector<std::string> problems{};

    // Only from judge_columns(): those that forbid a restart or a switchover.  A restart may be the fix for the others.
    std::vector<std::string> obstacles{};
};

// The server's verdict, and the commands that are unfinished on this host.
Health judge(const View &view);

// Finds the obstacles, and stands in for the verdict where a server of release 1.6 has none.
Health judge_columns(const View &view);

const char *word_for(ExitStatus health);                 // "healthy"
bool only_reads(const Answer &members, std::size_t row); // pg_ha.voter is off there

std::string format_status(const View &view, const Health &health);
std::string format_json(const View &view, const Health &health);

View look(Cluster &cluster); // throws Failure with exit_unreachable
View look(const Conninfo &conninfo);

// The journals belong to higher layers, so the caller says how to read them.
Action status_command(CommandLine &line, FindUnfinished find_unfinished);
Action watch_command(CommandLine &line, FindUnfinished find_unfinished);

} // namespace pg_ha::cli
