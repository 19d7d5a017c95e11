// SPDX-License-Identifier: PostgreSQL
//
// What a Node knows, by subject.
#pragma once

#include "clean_stop.hpp"
#include "event.hpp"
#include "flush_time.hpp"
#include "gossip.hpp"
#include "handover.hpp"
#include "lease.hpp"
#include "member_table.hpp"
#include "membership.hpp"
#include "resignation_backoff.hpp"
#include "status.hpp"
#include "stream_watch.hpp"
#include "successor_wait.hpp"

#include <map>
#include <optional>
#include <set>

namespace pg_ha {

// Who lives, whom to speak to, who knows which configuration.
struct Peers {
    MemberTable table;
    Gossip gossip;                             // at work in large clusters only
    Version gossip_version{};                  // of the configuration that it knows
    std::optional<Gossip::Round> gossip_due{}; // decided at the tick, to be sent with its heartbeats
    std::size_t configurations_pushed = 0;     // in this round
    bool configuration_asked = false;
    std::vector<LinkReport> links_reported{};
    std::uint64_t links_of_round = 0;
    std::uint64_t report_sequence = 0;
    std::uint64_t rounds = 0;                // heartbeat rounds sent
    Instant round_sent = long_ago;           // the newest
    Instant last_without_promise = long_ago; // when the last heartbeat left that asked for none
    std::size_t turn = 0;                    // whose turn it is where a round does not reach everybody
    bool answered_primary = false;           // since the last round: it has our report already
    Instant heartbeat_due = long_ago;
    Silences silences{};
    std::set<NodeId> connected{};                // peers whose link came up and was not reset since
    std::set<NodeId> dialled{};                  // those of them that this node has reached at an address that it knows
    std::map<NodeId, Version> stored_versions{}; // configuration version each member is known to have
};

// What operators want of the next records.
struct Wishes {
    std::optional<bool> pause;
    SettingsWanted settings;
    std::vector<FenceWanted> fences;
    std::set<NodeId> removals;
};

// A voter's word to the primary, and what ends it early: hard evidence that the primary is gone.
struct Promise {
    Instant until = long_ago;                            // no vote for another before this ...
    Duration length{0};                                  // (so long after the newest heartbeat)
    bool over = false;                                   // ... unless there is hard evidence
    Version record{};                                    // the newest that the primary has named; it may be missing here
    Resignation resigned;                                // the newest known
    Incarnation primary_incarnation = Incarnation::none; // of the newest heartbeat that was followed
    CleanStop clean_stop{};
    bool primary_gone = false; // its kernel says nobody is there
    bool stream_ended = false;
};

// Where our WAL ends, if that is no part of the primary's history.
struct Divergence {
    Position at;
    Instant since = never;      // it stands there
    bool rejoin_asked = false;  // of this primary
    bool refused = false;       // the rejoin would discard acknowledged commits (I13)
    bool loss_accepted = false; // an operator has allowed that
};

// The primary's history, the gate to its WAL, and where ours is another.
struct Following {
    History history;          // empty until the primary of this term is open for writes
    Lsn position = Lsn::none; // last known flush position of a primary (asynchronous bound)
    Term position_term = Term::none;
    Instant no_stream_since = long_ago; // although the primary is open
    bool gate_open = false;
    bool gate_shutting = false; // asked for; until GateClosed the position may be older than what was received
    NodeId gate_primary = NodeId::none;
    Divergence divergence;
    Timeline forced = Timeline::none; // the newest forced failover in `history`
    RecoveryParameters limits{};      // of the newest primary that has opened for writes
};

// The WAL stream to this standby: it hangs, or the primary refuses it.
struct OwnStream {
    Instant primary_heard = long_ago;       // the primary's newest heartbeat, ...
    Instant primary_heard_since = long_ago; // ... and the first of those that came without a gap
    Duration silence{0};                    // though the primary was asked for an answer
    Instant made_at = long_ago;             // the gate was opened, or the stream made anew
    unsigned remade = 0;                    // lately
    Instant refused_since = never;          // no WAL comes, and there is a reason
    bool refusal_told = false;
};

// A vote asked for and not yet answered, because the gate has to be shut first.
struct PendingVote {
    NodeId candidate;
    VoteRequest request;
};

// One round of asking, pre-vote or vote.
struct Ballot {
    bool pre = true;
    Term term = Term::none;
    std::set<NodeId> granted;
    Instant deadline = never;
    std::set<NodeId> equal{}; // who of them has the same WAL, to the byte
    std::set<NodeId> refused{};
    std::set<NodeId> blind{}; // who of them says nothing of its WAL
    std::string refusal{};    // the newest, for people
    bool passed_on = false;   // another that is ahead has been told to stand
    Instant began = long_ago;

    // Disks are slow, so another ballot would take long. This one continues while it can be won.
    bool is_costly = false;

    void allow_for(Duration flush) {
        deadline = std::max(deadline, began + flushes_per_ballot * flush);
        is_costly = is_costly || flush > Duration{0};
    }
};

// This node fetches WAL from a voter that is ahead (node_relay.cpp).
struct Relay {
    NodeId donor = NodeId::none;

    // Where the newest chunk begins, and whether it is still to come.
    Position next{};
    bool requested = false;

    // The end of the donor's WAL, once a chunk has come.
    Position end{};

    Instant deadline = never;
};

// An election under way, of this node or of one that asks for its vote.  Each new term ends it.
struct Campaign {
    std::optional<Ballot> ballot{};
    // To be done once the gate is shut:
    std::optional<PendingVote> vote{};
    std::optional<Term> stands_for{}; // a majority would vote in that term
    bool takes_over = false;          // an operator wants this node to lead
    std::optional<Relay> relay{};
};

// For a pre-vote, refused because of the promise.
struct EarlyRequest {
    NodeId candidate;
    VoteRequest request;
    Instant at;
};

// A vote that this node has granted, and the position that the candidate claimed.
struct Vote {
    Term term = Term::none;
    Position position{};
};

// Standing, voting, and orders to stand.
struct Election {
    Instant due = never;
    Position elected_at;       // as told to those who were asked for their votes
    unsigned ballots_lost = 0; // in a row: the pause between them grows
    unsigned failures = 0;     // of its promotion, in a row: likewise
    Instant stands_again_at = long_ago;
    Timeline taken = Timeline::none;              // by somebody who archives where we do, see Sampled
    Instant winner_saves_until = long_ago;        // who was given the vote
    Instant candidate_lacks_wal_until = long_ago; // one that was refused for this may ask again until then
    Instant ordered_until = long_ago;             // told to stand, by the primary that handed over or by an operator: also while paused
    NodeId predecessor = NodeId::none;            // it handed over to this node, and restarts now
    std::optional<EarlyRequest> too_early;        // the last one
    Vote last_vote;
    Instant invited_until = long_ago;         // a candidate has found that only this node can win
    Instant receiver_wins_until = long_ago;   // another member is fetching this node's WAL in order to stand
    Instant primary_returns_until = long_ago; // the primary restarts, and has to be elected again
    Instant relay_again_at = long_ago;
    SuccessorWait for_successor;

    // The predecessor has resigned with commits that perhaps no standby has. It relays its WAL up to here.
    Position predecessor_wal{};
};

// This node's verdict on itself (node_fitness.cpp).
struct Health {
    Fitness own;

    // Its probes of other members.
    std::vector<ConnectionProbe> connections;

    Instant disk_hangs_since = never;
    bool data_directory_fails = false;
    bool keeps_slots = false; // see Probes
    ResignationBackoff backoff;

    // The defects that events have reported, and when it last had one.
    DefectSet reported = 0;
    Instant defect_seen = long_ago;
};

// With priority 0 it leads no longer than it must, and hands over because of that.
struct StandIn {
    Instant due = long_ago;     // not again before this
    unsigned begun = 0;         // so often, in this term
    NodeId last = NodeId::none; // with the last of these: another one is tried next
};

// What people were told last.
struct Told {
    OrderStatus order; // to stand, by an operator, who waits for what comes of it
    std::string waits; // for whom
    Term waits_in = Term::none;
    bool damage = false; // of its WAL
};

// Leading, or about to.  Made on election, gone on stepping down.
struct Office {
    Instant since = long_ago;
    Instant lease_until = long_ago; // as told to the server
    bool fenced_noted = false;
    bool record_in_force = false;                 // the newest record was stored by a majority
    bool voted_alone = false;                     // by the record before the newest this node was the only voter
    bool term_in_force = false;                   // a record of the own term was: commits may be acknowledged
    std::optional<Lsn> opened_at;                 // what sessions could see from the beginning; empty once it is settled
    std::optional<MembershipStep> postgres_first; // waiting for PostgreSQL, then for members to catch up
    std::optional<Lsn> catch_up_to;
    Wishes wishes;
    std::optional<Handover> handover;
    StandIn stand_in;

    // Since when it cannot serve clients while the other members could replace it.
    Instant replaceable_since = never;
};

// Deposed, PostgreSQL has to become a standby.
struct Demotion {
    Instant due = long_ago; // by a handover: its vote may be needed first
    bool asked = false;

    // When it has resigned because it served no clients, and where its acknowledged commits end.
    std::optional<Instant> resigned_at{};
    std::optional<Position> wal_end{};

    // The highest position that each standby has requested, and when one last grew. A relay that fails repeats its request.
    std::map<NodeId, Position> relayed_to{};
    Instant relayed_at = long_ago;

    // The caller of a switchover shall still get its answer.
    static constexpr Duration time_for_answer = std::chrono::milliseconds(20);

    Instant due_after(const SuccessorWait &wait) const { return std::max(due, wait.until() + time_for_answer); }
};

// What PostgreSQL waits for at a commit, and was asked to.
struct SyncSetting {
    SyncRule in_effect;
    bool known = false;
    std::optional<SyncRule> asked;
    bool pending = false;               // the answer for `asked` is still to come
    std::vector<SyncRule> under_way;    // asked since the newest answer: some processes may wait for one of these by now
    std::set<NodeId> away{};            // members that no commit reaches now: none waits for a zone because of them
    Instant looked_at = long_ago;       // for those, in each step: also as a standby, unlike Copies
    Instant listening_since = long_ago; // this worker has not stood still since then
};

// What this primary has asked of the others with its heartbeats, and what they have said.
struct Contact {
    bool asks_promise = true;
    Duration promise{0};             // how long a one it asks for; 0: the lease
    Instant promises_cut = long_ago; // when the lease was made shorter
    LeaseTracker leases;
    LeaseTracker heard;       // like leases, but also of heartbeats that asked for no promise
    std::set<NodeId> unasked; // the only voter restarted: members that may have been made primary meanwhile
    std::set<NodeId> unheard; // a forced primary restarted: members that have sent no heartbeat yet
    std::map<NodeId, Member> applicants;
    std::set<NodeId> replaced; // by applicants of the same name

    // Takes the reply of a voter that follows this primary. `asked` is the vote hold-off that the primary asks for.
    void count(NodeId voter, const HeartbeatReply &reply, Duration asked, Instant last_without_promise, Instant now);

    // True if a majority has answered within a lease, or the election was that recent.
    bool hears_majority(const Configuration &configuration, NodeId self, Instant round_sent, Instant elected, Duration lease, Instant now) const;
};

// What the standbys have of the primary's WAL, and whether their answers get through.
struct Copies {
    std::map<NodeId, StreamWatch> streams;
    WalHistory own_wal;
    Instant looked_at = long_ago;
    Instant listening_since = long_ago;  // with a lease, and without a pause; no standby is lost sooner
    Lsn confirmed = Lsn::none;           // up to where the rule in effect is met, as PostgreSQL says
    Instant confirmed_grew = long_ago;   // or was all that there is
    std::optional<Lsn> hung_at;          // confirmations do not get through: none since this one
    Instant hung_loosened_at = long_ago; // since then they are asked of fewer, and may get through from these
    bool commits_wait = false;           // noted: S keeps lost members because of min_sync_standbys
    std::vector<RejoinSeen> rejoins;     // members that are being rewound or cloned
};

// What a step decides.  If that cannot be stored, nothing was decided: see Node::Impl::persist_failed().  Nothing belongs here that
// others may have been told before the save.  An event that comes only once must not be saved in the same step, or calls
// remember(), as promoted() does.
struct Decisions {
    NodeId primary = NodeId::none; // primary of durable.term, once known
    Promise promised;              // as standby
    Election election;
    std::optional<Office> office; // as primary
    Demotion demotion;
};

// As it was before the step.
struct Undo {
    DurableState durable;
    Role role = Role::passive;
    Decisions decisions{};
};

// Of the state file.
struct Saves {
    Undo undo;
    Instant again_due = never; // see resave()
    Instant begun = never;     // the one under way
    Duration took{0};          // the last, if a slow one
    bool doubtful = false;     // one failed, and may be on disk all the same
    Instant rests_until = long_ago;
    Duration least_lease = Duration::max(); // of what failed saves may have left on disk: after a restart no promise is kept longer
    FlushTime flush_time{};

    void notice_end(Duration heartbeat_interval, Instant now);

    // A new record does not have to be tried with each heartbeat on a disk that has just failed: none of them would be answered.
    bool rests(Instant now) const { return doubtful && now < rests_until; }
};

} // namespace pg_ha
