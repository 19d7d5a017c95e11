// SPDX-License-Identifier: PostgreSQL
//
// Decides the next step of a rolling restart from what the servers report. It keeps no state, so a run that was
// interrupted is continued by the next one.
//
// A standby needs at least the primary's recovery limits, such as max_connections. So a limit rises on the standbys
// first, and falls on the primary first.
#pragma once

#include "core/recovery_parameters.hpp"

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct Limits {
    RecoveryParameters running{};
    RecoveryParameters configured{};

    // What the replayed WAL requires. A start takes at least this.
    RecoveryParameters in_wal{};
};

struct RollingServer {
    std::string name;
    bool primary = false;
    bool voter = true;
    bool may_lead = true;
    bool streams = true;
    bool has_low_limits = false; // lower than the primary's, so that its replay waits
    bool delayed = false;

    // Why it runs outdated software. Empty if it does not.
    std::string outdated{};

    // The settings that a restart would change, except the recovery limits.
    std::vector<std::string> pending{};

    Limits limits{};
};
using RollingServers = std::vector<RollingServer>;

enum class StepKind : std::uint8_t {
    restart,      // of the primary only after a switchover
    lower_limits, // the primary restarts in place and keeps its role
};

struct Step {
    StepKind kind;
    std::string name;
};

// What the whole run would renew on this server. Empty if there is nothing.
std::string planned_changes(const RollingServer &server, const RollingServers &servers);

// What a restart of this server would renew now.
std::string due_changes(const RollingServer &server, const RollingServers &servers);

// For a healthy cluster. The servers in `forced` restart even if nothing is due.
std::optional<Step> next_step(const RollingServers &servers, const std::set<std::string> &forced);

// The step that follows once no standby is due.
std::optional<Step> step_of_primary(const RollingServers &servers, const std::set<std::string> &forced);

// For a degraded cluster whose members are all alive: a standby that the pending restart may repair, and that commits
// do not depend on.
std::optional<Step> repair_step(const RollingServers &servers);

// A standby whose restart is due as soon as it has replayed the primary's lower limits. Empty if there is none.
std::string standby_behind_limits(const RollingServers &servers);

// Throws Failure if a restart would leave a member with lower limits than a possible primary.
void refuse_unequal_limits(const RollingServers &servers);

// When no step is left: throws Failure if a server does not run with its configured limits.
void require_configured_limits(const RollingServers &servers);

} // namespace pg_ha::cli
