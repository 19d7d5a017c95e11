// SPDX-License-Identifier: PostgreSQL
//
// One snapshot that feeds SQL, logs, tools and the simulator, so that they cannot disagree.
#pragma once

#include "event.hpp"

namespace pg_ha {

struct MemberStatus {
    Member member;
    MemberReport report; // newest known
    Liveness liveness = Liveness::unreachable;
    bool self = false;
    bool is_primary = false;
    bool in_sync_set = false;
    bool fenced = false;         // by an operator; a primary is none of these, however it came to lead
    std::int64_t lag_bytes = -1; // behind the primary's flush position; -1: unknown
    std::int64_t lag_ms = -1;    // so long ago the WAL came that it replays next; -1: unknown, or it is not alive
    Duration last_heard{-1};     // since the last direct message; negative: never

    // The primary's WAL that it has not replayed, or -1; and how long a stream that is behind has not advanced.
    // driver/lag_meter.hpp measures these, and makes lag_bytes and lag_ms exact.
    std::int64_t replay_lag_bytes = -1;
    Duration stalled_for{0};

    // Absent for a witness, and for a member that is not alive.
    std::optional<Fitness> fitness{};

    // A code for each remark that was added to `report.reason`, separated by commas. See docs/reference/sql.md.
    std::string reason_codes{};
};

// A member that a node does not hold to be alive.
struct Doubted {
    NodeId member = NodeId::none;
    Liveness liveness = Liveness::suspect;
    bool own = false; // by its own probes, not by hearsay
};

// How an operator's order to stand goes.
struct OrderStatus {
    bool holds = false;          // it may still lead to an election
    std::string ended;           // why the newest one has ended without; empty: it holds, or was carried out
    NodeId ahead = NodeId::none; // because this member has more WAL
};

struct Status {
    NodeId self = NodeId::none;
    Role role = Role::passive;
    Term term = Term::none;
    NodeId primary = NodeId::none; // none: unknown
    bool primary_lost = false;     // for so long that people are told of none
    Instant lease_until{};         // of this node, if primary
    Duration silence_tolerated{0}; // so long its primary may be silent before it is replaced
    bool handing_over = false;     // of this node: a switchover is under way
    bool awaits_successor = false; // a switchover's successor is still expected to win
    OrderStatus order;             // of this node
    bool quorum = false;           // this node hears a majority of the voters
    Configuration configuration;
    bool configuration_in_force = false; // as far as this node knows
    bool two_zones = false;              // each commit reaches another zone than the primary's, as the primary says
    bool failover_possible = false;
    std::string failover_reason;       // why not; empty if possible
    std::string reason;                // why this node is what it is, and what to do about it
    std::string alarm;                 // which member this server could not follow, and why; empty: it can follow all
    bool cannot_follow = false;        // that member is the primary
    std::vector<MemberStatus> members; // by name

    // The expected write downtime if the primary's host failed now. Absent unless failover_possible.
    std::optional<Duration> failover_time{};

    // The standby that would be promoted first. None unless failover_possible.
    NodeId successor = NodeId::none;

    // No client can commit until this standby has replayed its WAL: it fetches WAL to be elected, or the primary
    // needs its stream.
    bool replay_blocks_commits = false;

    // The value that applies, whether it is set or derived from the members.
    unsigned min_sync_standbys = 0;
};

// What ForceFailover would meet now.
struct ForcedFailover {
    std::string obstacle; // empty: it would be carried out
    std::string missing;  // why no election can be won: the voters that are not heard
    std::string price;    // what the operator accepts then
};

} // namespace pg_ha
