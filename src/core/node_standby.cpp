// SPDX-License-Identifier: PostgreSQL
//
// Life as a standby: follow the primary of the term, open the gate only to a history that contains
// our own, keep the promise not to vote for another, and notice hard evidence that the primary is
// gone.  Joining and being rejected live here too.
#include "node_impl.hpp"
#include "node_rejoin.hpp"

#include <algorithm>

namespace pg_ha {

using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {
constexpr Duration primary_restart_timeout = std::chrono::seconds(30); // includes its shutdown checkpoint
// Heartbeats for which a diverged position must stand still: so long the others read why this node goes.
constexpr int heartbeats_diverged = 2;
} // namespace

// ---- following ---------------------------------------------------------------------------------------

void Node::Impl::on_heartbeat(const Message &message, const Heartbeat &heartbeat) {
    const bool from_primary = heartbeat.primary == message.from;
    if (from_primary && acts() && message.term == durable.term)
        return meet_rival(message, heartbeat);
    if (yields_to_forced_primary(message, heartbeat))
        return;
    const bool known = configuration().find(message.from) != nullptr;
    const bool admits_us = heartbeat.configuration && heartbeat.configuration->find(durable.self) &&
                           heartbeat.configuration->version > configuration().version;
    if (role == Role::joining && !admits_us)
        return;
    if (!known && !admits_us) {
        if (role == Role::primary && office->record_in_force) // or the record that removed it may still come to nothing
            send(message.from, Rejected{Rejection::not_member, message.incarnation});
        else if (from_primary && message.term > durable.term)
            // An old record, perhaps of an old copy (I2): whom it names may all be gone.  Let the primary see it.
            send(message.from, HeartbeatReply{heartbeat.sent, false, configuration().version, own_report(false)});
        else if (role == Role::standby && heartbeat.config_version < configuration().version)
            show_configuration(message.from);
        return;
    }
    learn(heartbeat.self);
    learn(message.from, heartbeat.table, heartbeat.rumours);
    peers.stored_versions[message.from] = heartbeat.config_version;

    // A voter that missed the newest record knows perhaps neither the candidates nor who else votes.  It may stand in a later
    // term than that of a primary whom an operator has chosen, and whose record is in force by its own vote.
    const bool chosen = from_primary && message.term < durable.term && admits_us && heartbeat.configuration->voter_count() == 1;
    if (chosen || (!from_primary && admits_us))
        consider_configuration(*heartbeat.configuration, message.term);
    if (from_primary && message.term >= durable.term && Resignation{message.term, message.incarnation} > promised.resigned)
        follow(message, heartbeat);
    else if (acts() && message.term > durable.term)
        deposed_by(message, heartbeat.config_version);
    // Not earlier: what is sent tells the term, which has to be stored first.
    if (!from_primary && !admits_us && heartbeat.configuration && heartbeat.configuration->version > configuration().version)
        look_for_primary_among(heartbeat.configuration->members);
    if (heartbeat.wants_reply && configuration().find(message.from)) {
        const bool follows = from_primary && primary == message.from && message.term == durable.term;
        const bool with_links = peers.rounds % rounds_between_link_reports == 0;
        HeartbeatReply reply{heartbeat.sent, follows, configuration().version, own_report(with_links), {}, {}, bound_for(heartbeat)};
        add_news(message.from, reply);
        send(message.from, std::move(reply));
        peers.answered_primary = peers.answered_primary || follows;
    }
    compare_configurations(message.from, heartbeat.config_version, heartbeat.wants_reply);
}

// How long the promise surely holds.  A record with a shorter lease cuts it: one that a failed save has left on disk, or the
// primary's newest, once that is stored here.
Duration Node::Impl::bound_for(const Heartbeat &heartbeat) const {
    const std::optional<Configuration> &shown = heartbeat.configuration;
    const bool still_to_store = shown && shown->version > configuration().version && shown->version >= promised.record && shown->lease > Duration{0};
    return std::clamp(promised.until - now, Duration{0}, still_to_store ? std::min(shown->lease, saves.least_lease) : saves.least_lease);
}

// To one that was removed while it was away.  It is the primary's word that ends its membership, which may be a
// server that it does not know.
void Node::Impl::show_configuration(NodeId former) {
    Heartbeat heartbeat = make_heartbeat(former, false);
    heartbeat.configuration = configuration();
    send(former, std::move(heartbeat));
}

void Node::Impl::look_for_primary_among(const std::vector<Member> &members) {
    std::vector<Member> peers = configuration().members;
    for (const Member &member : members)
        if (!configuration().find(member.id)) {
            peers.push_back(member);
            send(member.id, make_heartbeat(member.id, false)); // a link may be up already
        }
    out.push_back(SetPeers{std::move(peers)});
}

void Node::Impl::follow(const Message &message, const Heartbeat &heartbeat) {
    if (message.term > durable.term) {
        adopt_term(message.term);
        if (role == Role::joining) { // it has not adopted the configuration that names the sender yet
            const Member *sender = heartbeat.configuration ? heartbeat.configuration->find(message.from) : nullptr;
            become(Role::standby, "admitted by " + (sender ? sender->name : name_of(message.from)));
        }
    }
    promised.record = primary == message.from ? std::max(promised.record, heartbeat.config_version) : heartbeat.config_version;
    if (heartbeat.configuration && heartbeat.configuration->version > configuration().version && (role == Role::joining || !puts_off(*heartbeat.configuration)))
        adopt_configuration(*heartbeat.configuration, true);
    if (role == Role::joining)
        become(Role::standby, "admitted by " + name_of(message.from));
    if (primary != message.from) {
        campaign.ballot.reset();
        primary = message.from;
        if (!planted(Bug::rejoin_by_any_history))
            following.history.clear();
        following.divergence = {};
        become(role == Role::deposed ? Role::deposed : Role::standby, "follows " + name_of(primary));
        trace("follows " + name_of(primary) + " in term " + std::to_string(raw(durable.term)));
    }
    promised.primary_incarnation = message.incarnation;
    promised.primary_gone = false;
    hear_primary();
    if (!heartbeat.asks_nothing)
        promise(heartbeat.promise);
    if (!heartbeat.history.empty()) {
        if (following.history.empty() || local.streaming)
            following.no_stream_since = now;
        following.history = heartbeat.history;
        following.forced = heartbeat.evidence.forced;
        following.limits = heartbeat.self.parameters;
        election.failures = 0; // not earlier: a winner may fail just as this node did
    } else if (planted(Bug::rejoin_by_any_history)) {
        following.history = {{timeline_of(message.term), Lsn::none}};
    }
    if (heartbeat.history_confirmed != Lsn::none) {
        following.position = heartbeat.history_confirmed;
        following.position_term = message.term;
    }
    if (heartbeat.successor != NodeId::none && heartbeat.successor != durable.self && is_voter())
        election.for_successor.begin(heartbeat.successor, message.term, lease(),
                                     slowest_flush(configuration(), peers.table, Duration{0}, now), now);
    election.for_successor.note_heartbeat(heartbeat, message.term, now);
    if (election.due == never && !campaign.ballot)
        schedule_election();
    check_writable();
    consider_gate();
    if (following.gate_open && !heartbeat.history.empty())
        store_evidence(evidence_following(local.evidence, heartbeat.evidence, heartbeat.history));
}

// Elections never make two primaries of one term (I1).  But an operator may have forced one, and the others have held so many
// elections since that they reached its number.  The timelines have one number, too, and only one of them may stay.
void Node::Impl::meet_rival(const Message &message, const Heartbeat &heartbeat) {
    if (std::pair(heartbeat.config_version, message.from) > std::pair(configuration().version, durable.self))
        disown_wal(name_of(message.from) + " is the primary of the same term, with a newer configuration");
}

// I6: counts from now, the receipt; whatever was begun against this primary is over.
void Node::Impl::promise(Duration asked) {
    campaign = {};
    election.ballots_lost = 0;
    promised.over = false;
    election.ordered_until = long_ago;
    election.predecessor = NodeId::none;
    election.predecessor_wal = {};
    election.primary_returns_until = long_ago;
    promised.clean_stop = {};
    const bool more_than_least = asked > heartbeats_per_lease * voters_interval();
    if (more_than_least && now - started < settings.learns_for)
        peers.silences.told(asked, lease(), now);
    promised.length = asked > Duration{0} ? std::min(asked, lease()) : lease();
    // An earlier promise may have been longer, but never than the lease of now.
    promised.until = std::clamp(promised.until, now + promised.length, now + lease());
    schedule_election();
}

// Until the primary of a new term speaks.
void Node::Impl::follow_nobody() {
    if (promised.clean_stop.is_under_way() && !promised.over && primary != NodeId::none) // another standby had its last WAL sooner
        note_primary_lost({LossCause::resigned, name_of(primary) + " resigned"});
    primary = NodeId::none;
    following.history.clear();
    following.divergence = {};
}

// A higher term: whatever we were, we follow nobody until its primary speaks.
void Node::Impl::adopt_term(Term term, NodeId vote) {
    if (acts())
        step_down("term " + std::to_string(raw(term)) + " has begun");
    shut_gate();
    durable.term = term;
    durable.voted_for = vote;
    follow_nobody();
    campaign = {};
    if (role == Role::candidate)
        become(Role::standby, "term " + std::to_string(raw(term)) + " has begun");
    persist();
}

// Nobody is elected without the only voter, so whoever shows it no newer record has stood in vain.  It keeps its vote in that
// term, and leads again in the next one.  An operator who has made another server the primary has made a record, too.
void Node::Impl::deposed_by(const Message &message, Version shown) {
    const bool in_vain = votes_alone() && shown <= configuration().version;
    step_down(name_of(message.from) + " knows term " + std::to_string(raw(message.term)));
    adopt_term(message.term, in_vain ? durable.self : NodeId::none);
}

// I8: the newest record that any member shows is the one to go on with.  Admission is the primary's business.
void Node::Impl::consider_configuration(const Configuration &shown, Term shown_in) {
    if (acts() || role == Role::joining || role == Role::passive || puts_off(shown) || shown.version <= configuration().version ||
        shown.version.term > std::max(durable.term, shown_in))
        return;
    if (shown.version.term > durable.term)
        adopt_term(shown.version.term);
    else if (role == Role::candidate && shown.version.term == durable.term)
        lose_ballot("another node has won this term"); // old votes must not be counted by the winner's record
    adopt_configuration(shown, true);
}

// I6: a record with a shorter lease cuts a promise short, and the wait after a restart.  The primary reckons with that when it makes
// such a record, but no more when it has made the next.  A worker that has heard no primary yet cannot know which is the newest.
bool Node::Impl::puts_off(const Configuration &shown) const {
    const bool outdated = promised.record == Version{} ? just_restarted() : shown.version < promised.record && now < promised.until;
    return saves.rests(now) || (outdated && shown.lease < lease());
}

void Node::Impl::adopt_configuration(const Configuration &next, bool store) {
    durable.configuration = next;
    if (settings.system_identifier != 0) // a witness may pass on a record from the other side of a major upgrade
        durable.configuration.system_identifier = settings.system_identifier;
    peers.stored_versions[durable.self] = next.version;
    out.push_back(SetPeers{next.members});
    if (store)
        persist();
    if (!acts())
        apply_sync(); // every standby carries the rule already, so that promotion changes nothing
}

// ---- the gate ------------------------------------------------------------------------------------------

void Node::Impl::shut_gate() {
    following.gate_open = false;
    following.gate_shutting = true;
    out.push_back(CloseGate{});
}

// I4: stream only from the primary of the stored term, and only when our WAL is part of its history.
void Node::Impl::consider_gate() {
    if (now < election.for_successor.until()) { // more WAL here could cost the successor this vote
        if (following.gate_open)
            shut_gate();
        return;
    }
    if (role != Role::standby || campaign.ballot || receives_relay() || following.gate_shutting || settings.kind == MemberKind::witness ||
        primary == NodeId::none || primary == durable.self || following.history.empty() || !local.in_recovery || is_rejoining(local))
        return;
    if (!local.position_known) {
        if (!following.gate_open)
            reason = "replays its local WAL before it follows " + name_of(primary);
        return;
    }
    if (following.gate_open && following.gate_primary == primary) {
        // Once damaged WAL is repaired, recovery may read older local WAL behind it, and so pass the fork.
        if (local.position.timeline < following.history.back().timeline && !descends_from(local.position, following.history) &&
            !planted(Bug::diverged_streams))
            shut_gate();
        return;
    }
    if (data_ahead() && !planted(Bug::diverged_streams)) {
        reason = (local.needed.lsn == end_of_timeline
                      ? "its data files may need WAL that is damaged here"
                      : "its data files need WAL up to " + to_string(local.needed) + " that " + name_of(primary) + " does not have") +
                 ": it has to be re-cloned";
        consider_rejoin();
        return;
    }
    if ((promoted_by_hand() || !descends_from(local.position, following.history)) && !planted(Bug::diverged_streams)) {
        // The excess may be an incomplete record, which recovery gives up when it gets there.
        const bool undecided = !promoted_by_hand() && descends_from({local.position.timeline, local.replayed}, following.history);
        reason = undecided ? "has to replay its WAL before it can follow " + name_of(primary)
                           : "has WAL up to " + to_string(local.position) + " that " + name_of(primary) + " does not have: it has to be rewound";
        consider_rejoin();
        return;
    }
    if (planted(Bug::rejoin_undiverged) && local.position.timeline < following.history.back().timeline) {
        consider_rejoin();
        return;
    }
    const Member *upstream = configuration().find(primary);
    if (!upstream)
        return;
    following.gate_open = true;
    following.gate_primary = primary;
    following.divergence = {};
    promised.stream_ended = false;
    stream.made_at = now;
    reason = "follows " + name_of(primary);
    out.push_back(OpenGate{primary, durable.term, upstream->postgres});
}

// It was rewound to a primary that died before anybody had all the WAL of the moment that was copied.  Its own WAL
// is the new primary's, but recovery ends the server where that one's timeline begins.
bool Node::Impl::data_ahead() const {
    return local.needed.timeline != Timeline::none && !descends_from(local.needed, following.history);
}

// Half a record at the end of what was received may lie beyond the fork; recovery gives it up by itself, so
// only WAL that is replayed counts.  The wait lets the others read the reason before this node is gone.
void Node::Impl::consider_rejoin() {
    if (local.position != following.divergence.at) {
        following.divergence.at = local.position;
        following.divergence.since = now;
    }
    const Member *upstream = configuration().find(primary);
    const bool settled = local.replayed == local.position.lsn &&
                         now - following.divergence.since >= heartbeats_diverged * heartbeat_interval();
    if (following.divergence.rejoin_asked || !settled || !upstream)
        return;
    // Cloned from the primary of a later term than this one's, which does not know yet that it is over.
    if (raw(local.position.timeline) > raw(durable.term) && !promoted_by_hand())
        return;
    if (refuses_rejoin())
        return;
    following.divergence.rejoin_asked = true;
    // Below by_hand the numbers mean the same here and there; pg_rewind compares them, too.
    const bool numbers_shared = promoted_by_hand() && following.history.back().timeline >= durable.by_hand;
    const bool ahead = data_ahead();
    const Position &end = ahead && local.needed.lsn != end_of_timeline ? local.needed : local.position;
    const Position fork = numbers_shared ? Position{} : fork_of(end, following.history);
    const std::string where = numbers_shared
                                  ? "whose timelines from " + std::to_string(raw(durable.by_hand)) + " on are different ones"
                              : ahead && local.needed.lsn == end_of_timeline ? "and " + damage_text()
                              : fork.timeline == Timeline::none
                                  ? "which was never on timeline " + std::to_string(raw(end.timeline))
                                  : "which left that history at " + to_string(fork) + ", " +
                                        std::to_string(raw(end.lsn) - raw(fork.lsn)) + " bytes before";
    note("diverged", "diverged from " + name_of(primary) + ", " + where +
                         (ahead ? ": its data files need that WAL, so it will be re-cloned" : ": it will be rewound"));
    out.push_back(Rejoin{primary, name_of(primary), upstream->postgres, durable.term, following.history.back().timeline,
                         ahead ? local.position : fork, local.position, numbers_shared, ahead});
}

// PostgreSQL is open for writes, but this node was not elected: fence it and make it a standby.
void Node::Impl::check_writable() {
    if (local.in_recovery || settings.kind == MemberKind::witness || acts())
        return;
    if (role != Role::standby && role != Role::candidate)
        return;
    campaign.ballot.reset();
    become(Role::deposed, "PostgreSQL is writable but this node is not the elected primary: it restarts as standby");
    // I2: its WAL would pass for that of who was, is or will be the primary of that number, so it must not come with a vote.
    if (local.position.timeline != durable.writes_on)
        disown_wal("PostgreSQL was promoted manually: it restarts as standby, and joins as a new member");
}

// A server that waits for its admission, or was deposed, is writable on a timeline that nobody has elected.  Once it is a standby
// again, nothing else tells that.
void Node::Impl::note_promotion_by_hand() {
    if (local.in_recovery || settings.kind == MemberKind::witness || local.position.timeline == durable.writes_on || durable.by_hand != Timeline::none)
        return;
    durable.by_hand = local.position.timeline;
    persist();
}

// What lies on our newest timeline no primary has written.  That is kept in the state: later nothing tells it any
// more from the WAL of the primary whose timeline has that number.
void Node::Impl::disown_wal(const std::string &why) {
    durable.by_hand = promoted_by_hand() ? durable.by_hand : local.position.timeline;
    forget_membership(why);
}

// ---- evidence that the primary is gone ---------------------------------------------------------------

void Node::Impl::on_resign(const Message &message, const Resign &resign) {
    const PrimaryLoss loss = resign.successor == NodeId::none ? PrimaryLoss{LossCause::resigned, name_of(message.from) + " resigned"}
                                                              : PrimaryLoss{LossCause::switchover, name_of(message.from) + " hands over"};
    // Somebody who asked for a vote may have said that it resigned, but not why.  A site's command switches off whom it takes for dead.
    if (resign.successor != NodeId::none && promised.resigned == Resignation{message.term, message.incarnation})
        note_primary_lost(loss);
    if (message.term == durable.term && (message.from == primary || primary == NodeId::none))
        note_resigned({message.term, message.incarnation}, resign, loss);
    if (promised.resigned != Resignation{message.term, message.incarnation})
        return;
    if (!resign.clean && resign.wal_end != Lsn::none && role == Role::standby && promised.over)
        leave_resigned_primary(message.from, {timeline_of(message.term), resign.wal_end});
    if (resign.successor == NodeId::none)
        return;
    if (resign.successor == durable.self) {
        election.ordered_until = now + order_holds;
        election.predecessor = message.from;
    } else if (resign.successor == message.from) {
        election.primary_returns_until =
            now + primary_restart_timeout + flushes_per_restart * slowest_flush(configuration(), peers.table, Duration{0}, now);
    } else if (message.term == durable.term) {
        election.for_successor.begin(resign.successor, message.term, lease(),
                                     slowest_flush(configuration(), peers.table, Duration{0}, now), now);
        consider_gate();
    }
}

// Does it say that the primary of our term is gone?  Not if that primary has come back since; and a
// node that restarted does not know which incarnation has its promise (I6).
bool Node::Impl::primary_resigned(const Resignation &which) const {
    if (which.term != durable.term)
        return which.term > durable.term;
    if (primary != NodeId::none)
        return which.incarnation >= promised.primary_incarnation || planted(Bug::old_resignation_counts);
    return promised.until != long_ago || now >= started + lease();
}

void Node::Impl::note_resigned(const Resignation &which, const Resign &resign, const PrimaryLoss &loss) {
    if (which <= promised.resigned || role != Role::standby)
        return;
    promised.resigned = which;
    if (resign.clean && following.gate_open && local.streaming && !promised.stream_ended) {
        promised.clean_stop = CleanStop({timeline_of(which.term), resign.wal_end}, now); // its last WAL is still on the way
        return;
    }
    void_promise(loss);
}

void Node::Impl::link_up(NodeId peer) {
    peers.connected.insert(peer);
    peers.dialled.insert(peer);
    if (peer == primary)
        promised.primary_gone = false;
    if (role == Role::joining)
        send(peer, JoinRequest{own_member(), settings.system_identifier});
    else if (acts()) // a fresh link need not wait for the next round
        send(peer, make_heartbeat(peer, true));
}

void Node::Impl::peer_gone(NodeId peer) {
    peers.connected.erase(peer);
    peers.dialled.erase(peer);
    peers.table.note_gone(peer);
    election.for_successor.note_gone(peer, now);
    if (peer != primary || acts())
        return;
    promised.primary_gone = true;
    consider_evidence();
}

void Node::Impl::stream_end(bool finished) {
    promised.stream_ended = true;
    if (role != Role::standby || primary == NodeId::none)
        return;
    if (finished && promised.clean_stop.is_under_way()) {
        promised.clean_stop = {};
        void_promise({LossCause::clean_stop, name_of(primary) + " stopped cleanly"});
        return;
    }
    consider_evidence();
}

// I7: a dead kernel connection counts only where the vote itself, and not time, protects commits.
void Node::Impl::consider_evidence() {
    const bool stops = promised.clean_stop.is_under_way(); // then it matters how the stream has ended, which no sample says
    const bool no_stream = settings.kind == MemberKind::witness || promised.stream_ended || (!local.streaming && !stops);
    const bool votes_protect = sync_protects() || planted(Bug::evidence_in_async);
    if (role == Role::standby && primary != NodeId::none && promised.primary_gone && no_stream && votes_protect && !promised.over)
        void_promise({LossCause::crash, name_of(primary) + " is gone: connection refused and its WAL stream has ended"});
}

void Node::Impl::note_primary_lost(const PrimaryLoss &loss) {
    out.push_back(Note{role, role, durable.term, local.position, loss.text, "primary_lost", loss.cause});
}

void Node::Impl::void_promise(const PrimaryLoss &loss) {
    if (promised.over)
        return;
    promised.over = true;
    election.ballots_lost = 0;
    promised.until = now;
    reason = loss.text;
    trace("no longer waits for the primary's lease: " + loss.text);
    note_primary_lost(loss);
    if (!campaign.ballot)
        schedule_election();
    answer_again();
}

// ---- joining --------------------------------------------------------------------------------------------

Member Node::Impl::own_member() const {
    return {durable.self, settings.node_name, settings.kind, false, settings.peer, settings.postgres, settings.priority};
}

void Node::Impl::ask_admission() {
    for (NodeId peer : peers.connected)
        send(peer, JoinRequest{own_member(), settings.system_identifier});
}

// Where the primary was is a server that asks to be admitted: its machine was put back to an earlier time, or its disk is new.
// Whatever WAL it writes from now on is not the primary's, also if its timeline has the same number and begins at the same byte.
void Node::Impl::doubt_upstream(const Member &applicant) {
    const Member *upstream = configuration().find(primary);
    if (!upstream || upstream->id == applicant.id || upstream->peer != applicant.peer ||
        liveness(primary, now) == Liveness::alive) // it may be a copy elsewhere, and the primary lives
        return;
    if (following.gate_open)
        shut_gate();
    following.history.clear(); // the primary's next heartbeat brings it again
    reason = "receives no WAL: " + name_of(primary) + " is unresponsive, and a server at its address has asked to join";
}

void Node::Impl::on_join(const Message &message, const JoinRequest &request) {
    const Member &applicant = request.self;
    if (role != Role::primary) {
        doubt_upstream(applicant);
        if (primary != NodeId::none && primary != durable.self && primary != message.from && applicant.id == message.from)
            send(primary, request); // passed on: the applicant may not know the primary's address
        return;
    }
    const auto reject = [&](Rejection why) {
        if (message.from == applicant.id) // who merely passed it on is not meant
            send(applicant.id, Rejected{why, message.incarnation});
    };
    if (applicant.kind == MemberKind::data && request.system_identifier != configuration().system_identifier) {
        reject(Rejection::wrong_system);
        return;
    }
    const Member *namesake = configuration().find(applicant.name);
    if (namesake && namesake->id != applicant.id) {
        // Elsewhere it may be a copy, on a host that nobody thinks of, of a server that is only down.
        if (namesake->id == durable.self || liveness(namesake->id, now) != Liveness::unreachable || namesake->peer != applicant.peer) {
            reject(Rejection::name_in_use);
            return;
        }
        // A copy with unchanged settings claims that address too. The applicant repeats its request.
        if (!peers.dialled.contains(applicant.id) && !planted(Bug::any_address_believed))
            return;
        contact.replaced.insert(namesake->id);
    }
    for (const Member &member : configuration().members)
        if (!namesake && member.peer == applicant.peer && !configuration().find(applicant.id) &&
            (member.id == durable.self || liveness(member.id, now) == Liveness::alive)) {
            reject(Rejection::name_in_use); // release 1.6 knows no other value for it
            return;
        }
    if (!configuration().find(applicant.id) && configuration().members.size() >= settings.members_max) {
        reject(Rejection::cluster_full);
        return;
    }
    if (peers.gossip.at_scale() && configuration().find(applicant.id) && peers.stored_versions[applicant.id] < configuration().version)
        greet(applicant.id, true); // admitted, and does not know it yet
    contact.applicants[applicant.id] = applicant;
    advance_configuration();
}

void Node::Impl::on_rejected(const Message &message, const Rejected &rejected) {
    if (rejected.incarnation != durable.incarnation ||
        (rejected.instance != instance && rejected.instance != Instance::none))
        return; // meant for an earlier run of this node, or for a copy of it
    const std::string why = to_string(rejected.why);
    const std::string refusal = name_of(message.from) + " does not accept this node: " + why;
    switch (rejected.why) {
    case Rejection::name_in_use:
    case Rejection::wrong_system:
    case Rejection::cluster_full:
        if (acts())
            return;
        if (reason.find(why) == std::string::npos)
            note("not_admitted", "not admitted: " + why);
        reason = "not admitted: " + why;
        return;
    case Rejection::not_member:
        if (role == Role::joining || !may_know_members(message))
            return;
        return forget_membership(refusal);
    case Rejection::stale_incarnation:
    case Rejection::cloned_identity: // one who remembers is enough, whatever its term
        if (configuration().cluster != no_cluster)
            forget_membership(refusal);
        return;
    }
}

// Not an old copy of a primary, which does not know whom its successors admitted.  This node's own term may be the
// higher one, if it stood for election after it was removed.  Of two primaries that have removed each other the later one
// knows: an operator has chosen it.  Who leads a later term has a later record, whatever it has shown before.
bool Node::Impl::may_know_members(const Message &message) const {
    if (acts() || message.term > durable.term)
        return message.term > durable.term;
    const auto shown = peers.stored_versions.find(message.from);
    if (shown == peers.stored_versions.end())
        return message.term >= durable.term;
    return shown->second > configuration().version || (shown->second == configuration().version && message.term >= durable.term);
}

// Nobody remembers what a removed member, or a copy, has voted.  As somebody else it has voted for nobody, and no
// question that is still on its way reaches it.  A term in which it stood after it was removed is forgotten, too: the
// primary that it shall follow is in an older one.
void Node::Impl::forget_membership(const std::string &why) {
    if (acts())
        step_down(why);
    shut_gate();
    durable.self = static_cast<NodeId>(static_cast<std::uint64_t>(jitter(Duration::max()).count()) | 1);
    durable.voted_for = NodeId::none;
    durable.term = configuration().version.term;
    durable.configuration = Configuration{};
    follow_nobody();
    campaign = {};
    election.due = never;
    persist();
    become(role == Role::deposed ? Role::deposed : Role::joining, why); // deposed: it restarts as a standby first
}

} // namespace pg_ha
