// SPDX-License-Identifier: PostgreSQL
//
// The cluster-wide lock of the commands that stop a voter or change the members' password. Each such command checks
// that the cluster can spare a server, and two that check at the same time would stop a majority.
//
// It is an advisory lock on the primary, so it ends with a killed command, but also with a change of the primary. A
// command must therefore call hold() before each check that precedes a stop.
#pragma once

#include "cli/host/server_control.hpp"
#include "cluster.hpp"

#include <chrono>

namespace pg_ha::cli {

inline constexpr std::chrono::seconds command_lock_timeout{600};

class CommandLock {
public:
    // `command` is the subcommand's name, which the other commands print.
    CommandLock(std::string command, std::function<Session()> connect_to_primary);

    // For a command that has just seen a primary.
    CommandLock(std::string command, Cluster &cluster);

    // Returns whether it had to wait. Throws Failure after the timeout, and at once if it has never seen a primary.
    bool hold(std::chrono::seconds timeout = command_lock_timeout);

    // A stopped server needs no lock: it has no vote to lose, and may be what another command is waiting for.
    StopPermit hold_to_stop(const LocalServer &server);

    bool is_held();

private:
    void take();

    std::string command_;
    std::function<Session()> connect_to_primary_;
    std::optional<Session> holder_;
    bool has_seen_primary_ = false;
};

} // namespace pg_ha::cli
