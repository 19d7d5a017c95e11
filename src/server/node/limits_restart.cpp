// SPDX-License-Identifier: PostgreSQL
//
// Restarts a standby in place when it needs higher limits, such as max_connections, than it was started with.
//
// The need shows in the primary's heartbeats, or in a WAL record at which replay waits (stream/replay_waits.cpp).
// No restart lowers a limit, and none follows a failed one, so there is no restart loop.
#include "node_worker.hpp"

#include "rejoin_turn.hpp"
#include "start/recovery_limits.hpp"

extern "C" {
#include "access/xlog.h"
#include "postmaster/postmaster.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

// A standby with a lower ID restarts first, unless it cannot: it may have restart_after_crash = off.
constexpr Duration earlier_restart_timeout = std::chrono::seconds(20);

// A standby that has not come back may have failed to start with these limits, and this one could fail the same way.
constexpr Duration failed_restart_timeout = std::chrono::minutes(10);

RecoveryParameters higher_of(RecoveryParameters one, const RecoveryParameters &other) {
    std::ranges::transform(one, other, one.begin(), [](std::uint32_t a, std::uint32_t b) { return std::max(a, b); });
    return one;
}

const MemberStatus *other_live_primary(const Status &status) {
    const auto found = std::ranges::find_if(status.members, [](const MemberStatus &member) {
        return member.is_primary && !member.self && member.liveness == Liveness::alive;
    });
    return found == status.members.end() ? nullptr : &*found;
}

bool majority_without_self(const Status &status) {
    const auto others = std::ranges::count_if(status.members, [](const MemberStatus &other) {
        return other.member.voter && !other.self && other.liveness == Liveness::alive;
    });
    return 2 * static_cast<std::size_t>(others) > status.configuration.voter_count();
}

bool may_restart_now(const Status &status, const RecoveryParameters &needed, Duration waited) {
    const Member *self = status.configuration.find(status.self);
    if (status.role == Role::promoting || self == nullptr || !self->voter)
        return true;
    bool vote_is_useful = false; // another server is the primary, or could become it
    bool yields = false;
    for (const MemberStatus &other : status.members) {
        if (other.self || !other.member.voter || other.member.kind != MemberKind::data)
            continue;
        const bool alive = other.liveness == Liveness::alive;
        if (why_cannot_follow(other.report.parameters, needed).empty())
            vote_is_useful = vote_is_useful || alive;
        else if (alive)
            yields = yields || (other.member.id < status.self && waited < earlier_restart_timeout);
        else if (other.report.role == Role::standby && !majority_without_self(status))
            yields = yields || waited < failed_restart_timeout;
    }
    return !vote_is_useful || (!yields && has_its_turn(status, waited));
}

} // namespace

// Returns why the server has not restarted although it has to, or an empty string.
std::string NodeWorker::restart_if_limits_are_low() {
    const RecoveryParameters &running = membership_->settings.parameters;
    RecoveryParameters needed = running;
    if (RecoveryParameters of_wal{}; shared->replay_needs_limits.read(&of_wal) != 0)
        needed = higher_of(needed, of_wal);
    if (needed == running && alarm_.empty()) { // no member has higher limits
        limits_low_since_ = never;
        return "";
    }
    const Status status = driver()->status();
    if (const MemberStatus *primary = other_live_primary(status))
        needed = higher_of(needed, primary->report.parameters);
    const Instant now = runtime_.now();
    limits_low_since_ = needed == running ? never : std::min(limits_low_since_, now);
    if (needed == running)
        return "";

    const std::string problem = "needs the primary's limits (" + why_cannot_follow(running, needed) + ")";
    if (needed != limits_requested_) {
        try {
            request_limits(needed);
        } catch (const std::runtime_error &error) {
            return problem + ", but " + error.what();
        }
        limits_requested_ = needed;
    }
    if (limits_restart_failed())
        return problem + ", but could not restart in place: see the log";
    if (!restart_after_crash)
        return problem + ": restart this server";
    // A deposed primary gets the limits with the restart that demotes it.
    if (!RecoveryInProgress() || !may_restart_now(status, needed, now - limits_low_since_) || postmaster_stops())
        return problem + ": it will restart in place";
    membership_->control.note(note_now("replay_blocked", problem + ": restarting in place"));
    restart_in_place();
}

} // namespace pg_ha
