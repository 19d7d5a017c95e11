// SPDX-License-Identifier: PostgreSQL
#include "rejoin_turn.hpp"

#include "core/node_rejoin.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

using std::chrono::seconds;

constexpr Duration patience_with_dead = seconds(10);    // it has ended a moment ago, and may be back soon
constexpr Duration patience_with_learner = seconds(10); // it is back, and about to get its vote
constexpr Duration patience_with_lower = seconds(20);   // it may not be able to rejoin, or to stream
constexpr Duration patience_with_rejoin = seconds(600); // a clone may take hours; after this, two may be away at a time

// Is it that one's turn?  Of two that cannot follow the one with the lower number goes first.
bool goes_first(const MemberStatus &other, const Status &status, Duration waited) {
    if (other.self || other.is_primary || other.member.kind == MemberKind::witness)
        return false;
    const bool follows = other.report.local.streaming;
    if (other.liveness != Liveness::alive) {
        const bool heard = other.last_heard >= Duration{0}, rejoins = other.report.role == Role::standby && !follows;
        return other.member.voter && heard && (rejoins ? waited < patience_with_rejoin : other.last_heard < patience_with_dead);
    }
    if (is_rejoining(other.report.local))
        return other.member.voter && waited < patience_with_rejoin;
    if (!other.member.voter)
        return !other.report.reads_only && status.configuration.voter_count() % 2 == 0 && waited < patience_with_learner;
    return !follows && other.member.id < status.self && waited < patience_with_lower;
}

bool stays(const MemberStatus &m) { return m.is_primary || m.member.kind == MemberKind::witness || m.report.local.streaming; }

bool others_are_majority(const Status &status) {
    const auto others = std::count_if(status.members.begin(), status.members.end(), [](const MemberStatus &m) {
        return m.member.voter && !m.self && m.liveness == Liveness::alive && stays(m);
    });
    return 2 * static_cast<std::size_t>(others) > status.configuration.voter_count();
}

} // namespace

bool has_its_turn(const Status &status, Duration waited) {
    const Member *self = status.configuration.find(status.self);
    if (!self || !self->voter || others_are_majority(status))
        return true;
    return std::none_of(status.members.begin(), status.members.end(),
                        [&](const MemberStatus &other) { return goes_first(other, status, waited); });
}

std::string refusal_of_source(const Status &status, NodeId source) {
    for (const MemberStatus &other : status.members)
        if (other.member.id == source && other.fitness && other.fitness->has(Defect::data_damaged))
            return other.member.name + " has damaged data, and this may be the only intact copy: save it, then call ha_clear_damage() there";
    return "";
}

} // namespace pg_ha
