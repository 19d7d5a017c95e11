// SPDX-License-Identifier: PostgreSQL
#include "plan.hpp"

#include "client/failure.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::size_t limit_count = recovery_parameter_names.size();

Limits primary_limits(const RollingServers &servers) {
    const auto primary = std::ranges::find_if(servers, &RollingServer::primary);
    return primary == servers.end() ? Limits{} : primary->limits;
}

// Whether `server` could not follow `other` as the primary, once both run with their configured value.
bool is_below(const RollingServer &server, const RollingServer &other, std::size_t limit) {
    return (other.may_lead || other.primary) && server.limits.configured[limit] < other.limits.configured[limit];
}

bool is_unequal(const RollingServers &servers, std::size_t limit) {
    return std::ranges::any_of(servers, [&](const RollingServer &server) {
        return std::ranges::any_of(servers, [&](const RollingServer &other) { return is_below(server, other, limit); });
    });
}

bool primary_can_lower(const RollingServers &servers) {
    const Limits primary = primary_limits(servers);
    bool wanted = false;
    for (std::size_t limit = 0; limit < limit_count; limit++) {
        if (primary.configured[limit] >= primary.running[limit])
            continue;
        if (is_unequal(servers, limit))
            return false;
        wanted = true;
    }
    return wanted;
}

// The value that the server would have after a restart now.
std::uint32_t next_value(const RollingServer &server, const RollingServers &servers, std::size_t limit) {
    const Limits &own = server.limits;
    if (own.configured[limit] >= own.running[limit])
        return own.configured[limit];
    const std::uint32_t needed = std::max(own.in_wal[limit], primary_limits(servers).running[limit]);
    return std::clamp(needed, own.configured[limit], own.running[limit]);
}

bool awaits_replay(const RollingServer &server, const RollingServers &servers, std::size_t limit) {
    const Limits &own = server.limits;
    const std::uint32_t wanted = std::max(own.configured[limit], primary_limits(servers).running[limit]);
    return !server.primary && own.running[limit] > wanted && own.in_wal[limit] > wanted;
}

template <class Changes> std::string describe(const RollingServer &server, const Changes &limit_changes) {
    std::vector<std::string> names = server.pending;
    for (std::size_t limit = 0; limit < limit_count; limit++)
        if (limit_changes(limit))
            names.emplace_back(recovery_parameter_names[limit]);
    std::ranges::sort(names);
    std::string text = server.outdated;
    for (const std::string &name : names)
        text += (&name != names.data() ? ", " : text.empty() ? "new value of " : "; new value of ") + name;
    return text;
}

bool is_due(const RollingServer &server, const RollingServers &servers, const std::set<std::string> &forced) {
    return forced.contains(server.name) || !due_changes(server, servers).empty();
}

[[noreturn]] void fail_as_unequal(const std::string &what, const RollingServers &servers, std::size_t limit) {
    const std::string name = recovery_parameter_names[limit];
    std::string values;
    for (const RollingServer &server : servers)
        values += (values.empty() ? "" : ", ") + std::to_string(server.limits.configured[limit]) + " on " + server.name;
    throw Failure(what + ": " + name + " is configured as " + values,
                  "A standby needs at least the primary's value. Set one value for all members with "
                  "\"pg_hactl config set " +
                      name + "=VALUE\", and run this command again.");
}

} // namespace

std::string due_changes(const RollingServer &server, const RollingServers &servers) {
    return describe(
        server, [&](std::size_t limit) { return next_value(server, servers, limit) != server.limits.running[limit]; });
}

std::string planned_changes(const RollingServer &server, const RollingServers &servers) {
    const Limits &own = server.limits;
    return describe(server, [&](std::size_t limit) {
        return next_value(server, servers, limit) != own.running[limit] || awaits_replay(server, servers, limit) ||
               (primary_can_lower(servers) && own.configured[limit] != own.running[limit]);
    });
}

// The standbys go first even before a limit falls: they may need another limit raised, and they try the other settings.
std::optional<Step> next_step(const RollingServers &servers, const std::set<std::string> &forced) {
    for (const RollingServer &server : servers)
        if (!server.primary && is_due(server, servers, forced))
            return Step{StepKind::restart, server.name};
    return step_of_primary(servers, forced);
}

std::optional<Step> step_of_primary(const RollingServers &servers, const std::set<std::string> &forced) {
    const auto primary = std::ranges::find_if(servers, &RollingServer::primary);
    if (primary == servers.end())
        return std::nullopt;
    if (primary->outdated.empty() && !forced.contains(primary->name) && primary_can_lower(servers))
        return Step{StepKind::lower_limits, primary->name};
    if (is_due(*primary, servers, forced))
        return Step{StepKind::restart, primary->name};
    return std::nullopt;
}

std::optional<Step> repair_step(const RollingServers &servers) {
    const bool all_voters_stream = std::ranges::all_of(
        servers, [](const RollingServer &server) { return server.primary || !server.voter || server.streams; });
    for (const RollingServer &server : servers) {
        const bool needs_repair = !server.streams || (server.has_low_limits && all_voters_stream);
        if (!server.primary && needs_repair && !due_changes(server, servers).empty())
            return Step{StepKind::restart, server.name};
    }
    return std::nullopt;
}

std::string standby_behind_limits(const RollingServers &servers) {
    for (const RollingServer &server : servers)
        for (std::size_t limit = 0; limit < limit_count; limit++)
            if (!server.delayed && awaits_replay(server, servers, limit))
                return server.name;
    return "";
}

// Limits that are unequal already do not hold up a software update.
void refuse_unequal_limits(const RollingServers &servers) {
    for (std::size_t limit = 0; limit < limit_count; limit++)
        for (const RollingServer &lower : servers)
            for (const RollingServer &higher : servers)
                if (is_below(lower, higher, limit) &&
                    (next_value(lower, servers, limit) < lower.limits.running[limit] ||
                     next_value(higher, servers, limit) > higher.limits.running[limit]))
                    fail_as_unequal("the restart would make the limits unequal", servers, limit);
}

void require_configured_limits(const RollingServers &servers) {
    for (const RollingServer &server : servers) {
        const Limits &own = server.limits;
        const auto limit =
            static_cast<std::size_t>(std::ranges::mismatch(own.running, own.configured).in1 - own.running.begin());
        if (limit == limit_count)
            continue;
        const std::string what = server.name + " keeps " + recovery_parameter_names[limit] + " = " +
                                 std::to_string(own.running[limit]) + " instead of " +
                                 std::to_string(own.configured[limit]);
        if (awaits_replay(server, servers, limit))
            throw Failure(what + ": its replay is delayed", "Run this command again after its delay has passed.");
        for (std::size_t other = 0; other < limit_count; other++)
            if (is_unequal(servers, (limit + other) % limit_count))
                fail_as_unequal(what, servers, (limit + other) % limit_count);
        throw Failure(what, "Run this command again.");
    }
}

} // namespace pg_ha::cli
