// SPDX-License-Identifier: PostgreSQL
//
// The inside of a Node: its state (node_parts.hpp) and the handlers, by subject.
//   node.cpp           entry, dispatch, deadlines, invariants
//   node_standby.cpp   following a primary, the gate, joining, evidence that a primary is gone
//   node_stream.cpp    its own WAL stream, as a standby
//   node_wal.cpp       damaged WAL, and WAL that must not be discarded
//   node_election.cpp  standing, voting, winning
//   node_fitness.cpp   which member can serve or be promoted
//   node_resign.cpp    a primary that serves no clients
//   node_relay.cpp     WAL from a voter that is ahead, but unfit or slow
//   node_forced.cpp    leading because an operator says so
//   node_operator.cpp  switchover, pause, removal of a member
//   node_settings.cpp  settings of the cluster, and this node's own that differ
//   node_gossip.cpp    whom to speak to, what to pass on, who lives
//   node_primary.cpp   lease, replies, configuration, stepping down
//   node_sync.cpp      who of the sync set has what, as primary
//   node_zones.cpp     commits that reach two zones
//   node_status.cpp    the snapshot for people
#pragma once

#include "invariants.hpp"
#include "node.hpp"
#include "node_parts.hpp"
#include "planted.hpp"
#include "quorum.hpp"
#include "successor_order.hpp"
#include "wal_safety.hpp"

#include <algorithm>

namespace pg_ha {

// For operators: "0/1A2B3C40 on timeline 5".
inline std::string in_words(Position position) { return to_string(position.lsn) + " on timeline " + std::to_string(raw(position.timeline)); }

constexpr Duration order_holds = std::chrono::seconds(60); // as long as ha_failover() waits
constexpr std::uint64_t rounds_between_link_reports = 5;   // they are bulky

struct Node::Impl : Decisions {
    Settings settings;
    DurableState durable; // what is (or is being made) durable; a failed Persist restores undo
    Role role = Role::passive;
    LocalState local;
    History history; // own, while PostgreSQL is writable
    std::string reason;
    Instance instance; // of this run
    Instant started = long_ago;
    Instant now = long_ago; // of the step under way
    std::uint64_t random_state;
    Outputs out; // of the step under way

    Saves saves;
    Peers peers;
    Following following; // as standby
    OwnStream stream;
    Campaign campaign;
    Health health;
    Told told;
    SyncSetting sync;
    Contact contact; // as primary; kept on stepping down, since that may be undone
    Copies copies;   // likewise

    Impl(const Settings &settings, const DurableState &state, const LocalState &local, std::uint64_t seed, Instant now);

    // node.cpp
    void dispatch(const Event &event);
    void tick();
    void receive(const Message &message);
    void refuse(const Message &message, Hearing hearing);
    void put_back(const Message &message);
    Instant next_deadline() const;
    CoreView view() const;
    void remember();
    void send(NodeId to, Body body);
    void send_members(const Body &body);
    void persist();
    void resave();
    void save_again();
    bool cannot_save(const Member &member, Instant at) const;
    void trace(const std::string &line);
    void note(const char *code, const std::string &text);
    void become(Role next, const std::string &why);
    Duration jitter(Duration most);
    std::string name_of(NodeId id) const;
    const Configuration &configuration() const { return durable.configuration; }
    bool is_member() const { return configuration().find(durable.self) != nullptr; }
    bool is_voter() const { return configuration().is_voter(durable.self); }
    // What the record says holds for all members; a node's own settings only where it says nothing.
    Duration lease() const { return configuration().lease > Duration{0} ? configuration().lease : settings.lease_duration; }
    Duration asked_promise() const { return acts() && contact.promise > Duration{0} ? std::min(contact.promise, lease()) : lease(); }
    Duration heartbeat_interval() const {
        return std::min(configuration().heartbeat_interval.value_or(settings.heartbeat_interval), lease() / heartbeats_per_lease);
    }
    unsigned min_sync_standbys() const;
    // By the record of now, which this node may be late to hear of.
    bool is_fenced() const { return configuration().fences.contains(settings.node_name); }
    bool votes_blind(Position candidate) const;
    Position vouched(const VoteRequest &request) const;
    bool out_of_play() const {
        const Member *self = configuration().find(durable.self);
        return self && configuration().out_of_play(*self);
    }
    bool may_lead() const { return settings.priority > 0 && !is_fenced(); }
    bool acts() const { return office.has_value(); }
    Instant lease_until() const { return acts() ? office->lease_until : long_ago; }
    bool sync_protects() const { return configuration().synchronous && configuration().sync.quorum >= 2; }
    void bootstrap(const Bootstrap &event);
    void sampled(const Sampled &seen);
    void shutting_down(const ShuttingDown &event);
    void persist_failed();
    Role resting_role() const;

    // node_standby.cpp
    void on_heartbeat(const Message &message, const Heartbeat &heartbeat);
    void show_configuration(NodeId former);
    bool may_know_members(const Message &message) const;
    void look_for_primary_among(const std::vector<Member> &members);
    void follow(const Message &message, const Heartbeat &heartbeat);
    void meet_rival(const Message &message, const Heartbeat &heartbeat);
    void promise(Duration asked);
    void adopt_term(Term term, NodeId vote = NodeId::none);
    void follow_nobody();
    void deposed_by(const Message &message, Version shown);
    void consider_configuration(const Configuration &shown, Term shown_in);
    Duration bound_for(const Heartbeat &heartbeat) const;
    bool puts_off(const Configuration &shown) const;
    void adopt_configuration(const Configuration &configuration, bool store);
    void shut_gate();
    void consider_gate();
    bool data_ahead() const;
    void consider_rejoin();
    void on_resign(const Message &message, const Resign &resign);
    void note_resigned(const Resignation &which, const Resign &resign, const PrimaryLoss &loss);
    bool primary_resigned(const Resignation &which) const;
    void link_up(NodeId peer);
    void peer_gone(NodeId peer);
    void stream_end(bool finished);
    void consider_evidence();
    void void_promise(const PrimaryLoss &loss);
    void note_primary_lost(const PrimaryLoss &loss);
    void doubt_upstream(const Member &applicant);
    void on_join(const Message &message, const JoinRequest &request);
    void on_rejected(const Message &message, const Rejected &rejected);
    void forget_membership(const std::string &why);
    void ask_admission();
    void check_writable();
    void note_promotion_by_hand();
    void disown_wal(const std::string &why);
    bool promoted_by_hand() const { return durable.by_hand != Timeline::none && local.position.timeline >= durable.by_hand; }
    // Back as a standby, with WAL of a timeline that it was not elected for: others may have led the term of that number since.
    bool has_unelected_wal() const { return local.in_recovery && promoted_by_hand(); }
    Member own_member() const;

    // node_wal.cpp
    const LocalState &state_of(NodeId id) const;
    bool lacks_known_commit(Position candidate, NodeId voter) const;
    std::set<NodeId> sure_of_commits(const std::set<NodeId> &voters) const;
    std::string wal_obstacle(const std::set<NodeId> &voters, Instant at) const;
    std::string damage_text() const;
    void report_damage();
    void store_evidence(const CommitEvidence &evidence);
    void correct_forced_timeline();
    KeepReason keep_reason() const;
    bool refuses_rejoin();
    std::string obstacle_to(const AcceptRejoin &command, Instant at) const;
    void accept_rejoin();
    bool listens_first() const;
    bool yields_to_forced_primary(const Message &message, const Heartbeat &heartbeat);

    // node_election.cpp
    bool may_stand() const;
    // Who wins a term records its own configuration before anything else.  To have stood for it is not enough.
    bool elected() const { return configuration().version.term == durable.term && configuration().recorded_by == durable.self; }
    // Nobody is elected without the only voter.  Where it has not voted for itself an operator has made somebody else the primary.
    bool votes_alone() const { return configuration().voter_count() == 1 && is_voter(); }
    bool passed_over() const { return votes_alone() && durable.voted_for != durable.self; }
    Term next_term() const;
    bool stands_in(Instant at) const;
    bool leads_through_pause() const { return configuration().paused && configuration().recorded_by == durable.self; }
    bool is_rival(const Member &member) const;
    std::size_t rank() const;
    Duration vote_wait() const;
    void schedule_election();
    Instant refused_until() const;
    void stand();
    void begin_campaign();
    void ask_for_votes(Term term, Position at);
    void stand_for_timeline();
    bool stands_for_its_timeline() const;
    void stand_for_timeline_again();
    void take_timeline();
    void on_vote_request(NodeId candidate, const VoteRequest &request);
    void answer_again();
    Refusal refusal_before_gate(NodeId candidate, const VoteRequest &request) const;
    bool behind(const VoteRequest &request) const;
    bool lags(Position position) const;
    bool lags_behind_own_wal(Position position) const;
    bool just_restarted() const {
        return promised.until == long_ago && now < started + lease() && !planted(Bug::restarted_votes_at_once);
    }
    bool overlooks_position_of(NodeId candidate) const { // never, but for the planted bug
        return planted(Bug::priority_beats_lsn) && configuration().find(candidate)->priority > settings.priority;
    }
    void answer_vote(NodeId candidate, const VoteRequest &request, Refusal refusal);
    void gate_closed(const LocalState &state);
    void decide_vote();
    void on_vote_reply(const Message &message, const VoteReply &reply);
    void count_ballot();
    bool can_still_win() const;
    void lose_ballot(const std::string &why);
    void win(const std::string &how, bool has_all_commits);

    // node_fitness.cpp
    void judge_self(const Probes &probes, ReplayProgress replay);
    bool disk_timed_out() const;
    void count_peers_probes(FitnessEvidence &evidence) const;
    void report_defects();
    Fitness fitness_of(NodeId id) const;
    Successor as_successor(NodeId id) const;
    bool awaits_rival_with_fewer_defects() const;
    const Member *best_fit_rival() const;
    bool verdict_is_overridden() const;
    Instant defers_until() const;
    Duration stall_timeout() const;
    void consider_faster_rival();
    bool can_switch_timeline(NodeId id) const;
    std::vector<const Member *> possible_successors(Instant at) const;
    std::string why_no_fit_successor(Instant at) const;
    Successor likely_successor(Instant at) const;

    // node_resign.cpp
    void watch_primary();
    std::optional<Duration> resignation_timeout() const;
    bool gets_needed_wal(const LocalState &successor) const;
    bool successor_could_commit(const Fitness &of_primary, std::size_t standbys) const;
    bool can_be_replaced(const Fitness &own) const;
    bool must_resign() const;
    void consider_resigning();
    void resign();
    void announce_resignation();
    bool awaits_replacement() const;
    void leave_resigned_primary(NodeId from, Position wal_end);
    bool lacks_wal_of_predecessor() const;

    // node_relay.cpp
    bool lacks_primary() const;
    Instant primary_lost_at() const;
    bool wal_can_be_relayed() const;
    Position complete_position() const;
    bool receives_relay() const;
    bool wants_wal_of(const MemberReport &donor) const;
    bool fetches_wal_of(const Member &donor, Position theirs);
    void request_wal(Position from);
    void consider_relay();
    void give_up_relay();
    void on_wal_chunk(NodeId donor, const WalChunk &chunk);
    void wal_appended(Position end);
    void on_wal_request(NodeId receiver, const WalRequest &request);

    // node_forced.cpp
    std::string own_obstacle_to_force(Instant at) const;
    std::string forced_obstacle(Instant at) const;
    std::string missing_voters(Instant at) const;
    std::string forced_price() const;
    Term forced_term() const;
    void force_failover();
    void take_over();

    // node_operator.cpp
    std::string obstacle(const Command &command, Instant at) const;
    std::string obstacle_to_lead(Instant at) const;
    std::string obstacle_to(const Switchover &command, Instant at) const;
    std::string obstacle_to(const SetPaused &command, Instant at) const;
    std::string obstacle_to(const RemoveMember &command, Instant at) const;
    std::string obstacle_to(const StandByOrder &command, Instant at) const;
    std::string obstacle_to(const SettingsWanted &command, Instant at) const;
    std::string obstacle_to(const FenceWanted &command, Instant at) const;
    std::string commits_need(const Member &member) const;
    Duration majority_rtt() const;
    void want_settings(const SettingsWanted &wanted);
    void consider_own_settings(const Settings &old);
    void note_own_settings();
    std::string cannot_succeed(const Member &member, Instant at) const;
    NodeId best_successor(Instant at, NodeId rather_not = NodeId::none) const;
    std::string nobody_can_succeed(Instant at) const;
    void obey(const Command &command);
    void ask_successor();
    void begin_handover(NodeId to, const std::string &why);
    void consider_handover();
    void hand_over_unasked(const std::string &why);
    std::string why_not_to_lead() const {
        return is_fenced() ? "operator has fenced it" : settings.reads_only ? "pg_ha.voter is off"
                                                                            : "failover_priority is 0";
    }
    void give_up_handover(const std::string &why);
    void stand_now(Term of_sender);
    bool order_stands(Instant at) const { return told.order.holds && at < election.ordered_until && !acts(); }
    void end_order(const std::string &why, NodeId ahead);

    // node_gossip.cpp
    struct Peer {
        NodeId id;
        bool asks;
    };
    void know_members();
    void gossip_round();
    std::vector<Peer> peers_of_round();
    Duration voters_interval() const;
    std::vector<Peer> primary_peers();
    std::vector<Peer> gossip_peers();
    bool lacks_configuration(NodeId to) const;
    const std::vector<LinkReport> &link_reports();
    void add_news(NodeId to, std::size_t bytes, std::vector<MemberReport> &rows, std::vector<Rumour> &rumours);
    void add_news(NodeId to, Heartbeat &heartbeat);
    void add_news(NodeId to, HeartbeatReply &reply);
    void learn(const MemberReport &report);
    void learn(NodeId from, const std::vector<MemberReport> &rows, const std::vector<Rumour> &rumours);
    void asked(NodeId peer);
    void greet(NodeId peer, bool with_configuration);
    void compare_configurations(NodeId peer, Version theirs, bool told_ours);
    void heard_from(NodeId peer);
    void on_indirect_probe(const Message &message, const IndirectProbe &probe);
    void on_indirect_reply(const IndirectReply &reply);
    Liveness liveness(NodeId id, Instant at) const;
    std::vector<Doubted> doubts(Instant at) const;

    // node_stream.cpp
    void hear_primary();
    Duration answer_due() const;
    LocalState told_state() const;
    void consider_stream();
    void make_stream_anew();
    bool replay_blocks_commits(Instant at) const;
    void tell_of_refusal(const std::string &error);

    // node_primary.cpp
    void heartbeat_round();
    Heartbeat make_heartbeat(NodeId to, bool asks);
    MemberReport own_report(bool with_links);
    void on_heartbeat_reply(const Message &message, const HeartbeatReply &reply);
    Duration before_save() const;
    Term successors_term() const;
    void update_lease();
    void consider_promise();
    void promise_changed(Duration before);
    void notice_silence(const Message &message);
    static constexpr const char *waits_to_resume = "resumes its term when the other members have answered, or after one lease";
    bool asked_everybody() const { return contact.unasked.empty() || now >= started + lease(); }
    void consider_contact();
    void update_record();
    void take_back_vote();
    void advance_configuration();
    bool near(const LocalState &theirs) const;
    bool will_follow(const Member &member, const Ballot &won) const;
    void first_record(const Ballot &ballot);
    void record(Configuration next, const std::string &why);
    void finish_postgres_first();
    void apply_sync();
    bool postgres_meets(const SyncRule &recorded) const;
    bool caught_up_to(Lsn lsn, const SyncRule &rule) const;
    bool answers(NodeId id) const;
    MembershipFacts membership_facts() const;
    void promoted(const LocalState &state, const History &own);
    void promotion_failed(const PromotionFailed &event);
    void sync_in_effect_now(const SyncRule &rule);
    void step_down(const std::string &why);
    void enter_office();
    void leave_office();

    // node_sync.cpp
    Duration stream_patience() const { return std::max(settings.standby_patience, 5 * heartbeat_interval()); }
    void look_for_hanging_streams();
    void watch_streams();
    bool seems_well(NodeId id) const;
    void note_waiting();
    std::string why_lost(NodeId id) const;
    void consider_settled();

    // node_zones.cpp
    bool knows_zones() const;
    std::set<NodeId> elsewhere() const;
    SyncRule spread(const SyncRule &rule) const;
    SyncRule with_second_copy(const SyncRule &rule) const;
    bool two_zones() const { return role == Role::primary && sync.known && reaches(sync.in_effect, elsewhere()); }
    void look_at_zones();

    // node_status.cpp
    Status status(Instant at) const;
    std::string failover_obstacle(Instant at) const;
    void tell_rejoins(Status &status) const;
    void warn_of_parameters(Status &status) const;
    void tell_readers(Status &status) const;
    void tell_fences(Status &status) const;
    void mark_former_primaries(Status &status) const;
    std::string lacks_for_election(Instant at) const;
    std::string reason_now(Instant at) const;
    std::string way_on_alone(Instant at, const std::string &before_that) const;
    std::string why_no_primary(Instant at) const;
    bool has_primary(Instant at) const;
    void note_waits();
    std::string outside_sync_set(const std::set<NodeId> &would_vote) const;
};

} // namespace pg_ha
