// SPDX-License-Identifier: PostgreSQL
//
// What a member may claim about its WAL (I11), and when that WAL must not be discarded (I13).
// These are pure rules: the server measures the WAL, and Node acts on the answers.
#pragma once

#include "message.hpp"

namespace pg_ha {

// True if the member once reported WAL that it can no longer read.
bool wal_is_damaged(const LocalState &state);

// True if the member's vote proves that a candidate has every commit that the member acknowledged.
// The candidate has every complete WAL record up to `candidate`.
bool vote_covers_lost_wal(const LocalState &voter, Position candidate);

// The position before which a member has every complete record. It may have given up a last incomplete one.
Position complete_up_to(Position position, Position incomplete_to);

// True if the timeline is in the history, or is older than what a truncated history still lists.
bool history_includes(const History &history, Timeline timeline);

// What a member knows about the primary that it would be rewound to.
struct RewindTarget {
    const History &history;

    // The timeline of the newest forced failover in that history.
    Timeline forced = Timeline::none;

    // From this timeline on, equal timeline IDs do not mean equal WAL. Timeline::none: they always do.
    Timeline ambiguous_from = Timeline::none;
};

enum class KeepReason : std::uint8_t {
    none,
    acknowledged_commits,  // the primary lacks a commit that was acknowledged, and no operator has accepted that
    other_forced_failover, // this WAL comes from a forced failover that the primary does not descend from
};

// Why a diverged member must keep its data instead of being rewound or re-cloned.
KeepReason reason_to_keep(const CommitEvidence &evidence, Position own, const RewindTarget &primary);

// The evidence of a standby after a heartbeat of the primary that it streams from.
CommitEvidence evidence_following(const CommitEvidence &own, const CommitEvidence &of_primary, const History &history);

} // namespace pg_ha
