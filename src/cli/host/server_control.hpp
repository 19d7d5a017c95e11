// SPDX-License-Identifier: PostgreSQL
//
// The only way to stop and start the server on this host: by Debian's tools, the unit of PGDG's packages, or pg_ctl.
// Neither a lost terminal, nor Ctrl-C, nor a failure must leave a server down that could run as before.
#pragma once

#include "restart_checks.hpp"

namespace pg_ha::cli {

// Why a command may stop a server without the cluster's lock.
enum class NoLock {
    no_cluster, // it is no member, or the last one
    procedure,  // the coordinating host has the lock
    dry_run,
};

// Two commands that each stop a voter must not overlap. CommandLock::hold_to_stop() gives the other kind.
class StopPermit {
public:
    StopPermit(NoLock /*reason*/) {} // NOLINT(google-explicit-constructor)

private:
    friend class CommandLock;
    StopPermit() = default;
};

struct Outage {
    // Runs while the server is stopped.
    std::function<void()> work = [] {};

    // Reverts the work after a failure or Ctrl-C. If it returns true, a server that was running starts again. A step
    // of a journal has none: its server stays down.
    std::function<bool()> undo{};

    bool ends_with_start = false;
    bool is_dry_run = false; // only `work` runs
};

// It also ends systemd's attempts to start a server that keeps failing. All functions throw Failure.
void stop_server(const CheckedHost &host, StopPermit permit, const Outage &outage = {});

// Does nothing to a server that runs. Returns when it has finished its startup, however long its recovery advances.
void start_server(const LocalServer &server);

// The same for a member that was shut down cleanly, without the seconds for which pg_ctlcluster tries to log in to it.
void start_without_delay(const LocalServer &server);

void reload_server(const LocalServer &server);

// For a directory that is not the member's: stops its server, whichever program has started it.
void stop_in_directory(const Installation &installation, const std::string &data, const char *mode);

// Replaces this process, for a container.
[[noreturn]] void become_postgres(const LocalServer &server);

} // namespace pg_ha::cli
