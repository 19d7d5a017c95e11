// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restart --rolling: every member that runs something old is restarted, the standbys one by one, and the
// primary after a switchover.  Each step looks at the cluster anew, so a run that was cut off is continued by the next.
//
// Must never restart a server while another is missing, nor the primary, unless only that lets it follow another.  The restart
// itself is the business of whatever looks after the server: pg_hactl runs the command that it was given, or asks its user.
#pragma once

#include "client/conninfo.hpp"

#include <string>

namespace pg_ha::cli {

struct RollingOptions {
    Conninfo conninfo;
    std::string command;     // for the shell, with {host}, {port} and {name}; empty: the user restarts it
    unsigned patience = 600; // seconds for one server to come back
    bool all = false;        // also those that run nothing old
    bool lose_slots = false; // logical ones that do not survive the switchover
    bool dry_run = false;
};
int run_rolling(const RollingOptions &options); // throws Failure

struct View;
std::string obstacle_in(const View &view); // why no server may be missing now; empty: one may
bool can_ever_switch_over(const View &view);

// Throws Failure if the shell could take a value for more than a word.
std::string fill_in(std::string command, const std::string &name, const std::string &host, const std::string &port);

} // namespace pg_ha::cli
