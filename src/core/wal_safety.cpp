// SPDX-License-Identifier: PostgreSQL
#include "wal_safety.hpp"

#include "planted.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

bool predates(const History &history, Timeline timeline) {
    return history.size() >= history_entries_max && timeline < history.front().timeline;
}

bool lacks(const History &history, Position commit) {
    return commit.timeline != Timeline::none && !predates(history, commit.timeline) && !descends_from(commit, history);
}

} // namespace

bool wal_is_damaged(const LocalState &state) {
    return state.lost.timeline != Timeline::none && !planted(Bug::damage_ignored);
}

bool vote_covers_lost_wal(const LocalState &voter, Position candidate) {
    return !wal_is_damaged(voter) || candidate >= voter.lost || planted(Bug::damaged_voter_vouches);
}

Position complete_up_to(Position position, Position incomplete_to) {
    return incomplete_to.timeline == position.timeline ? std::max(position, incomplete_to) : position;
}

bool history_includes(const History &history, Timeline timeline) {
    return predates(history, timeline) || std::ranges::find(history, timeline, &TimelineEnd::timeline) != history.end();
}

KeepReason reason_to_keep(const CommitEvidence &evidence, Position own, const RewindTarget &primary) {
    if (planted(Bug::evidence_ignored))
        return KeepReason::none;
    // An operator who forces a failover accepts the loss of the old cluster's commits, but knows of no other
    // forced primary. A forced promotion that failed has replaced the evidence of any earlier one, so the
    // member's own timeline then counts as forced.
    if (const Timeline forced = std::min(evidence.forced, own.timeline); forced != Timeline::none) {
        const bool ambiguous = primary.ambiguous_from != Timeline::none && forced >= primary.ambiguous_from;
        if (ambiguous || !history_includes(primary.history, forced))
            return KeepReason::other_forced_failover;
    }
    const bool loss_accepted = primary.forced > evidence.acknowledged.timeline;
    if (lacks(primary.history, evidence.acknowledged) && !loss_accepted)
        return KeepReason::acknowledged_commits;
    return KeepReason::none;
}

// All WAL of a streaming standby is in the primary's history, so evidence about any other history is void.
CommitEvidence evidence_following(const CommitEvidence &own, const CommitEvidence &of_primary, const History &history) {
    CommitEvidence next;
    for (const CommitEvidence &known : {own, of_primary}) {
        if (!lacks(history, known.acknowledged))
            next.acknowledged = std::max(next.acknowledged, known.acknowledged);
        if (history_includes(history, known.forced))
            next.forced = std::max(next.forced, known.forced);
    }
    return next;
}

} // namespace pg_ha
