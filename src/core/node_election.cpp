// SPDX-License-Identifier: PostgreSQL
//
// Standing, voting, winning.  Raft's election with PreVote (thesis, section 9.6) and CheckQuorum,
// where the log is PostgreSQL's WAL: a vote shuts the gate first, so the position it is given by
// can't move any more; then it is made durable; then it is answered (I2, I3).
#include "node_impl.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

using std::chrono::milliseconds;

namespace {
// Candidates stand in the order of successors, this far apart.
constexpr Duration stagger_on_evidence = milliseconds(15);
constexpr Duration jitter_on_evidence = milliseconds(1);
constexpr Duration retry_on_evidence = milliseconds(25);
constexpr Duration retry_at_most = milliseconds(500);
constexpr unsigned ballots_given_way = 2;               // to a voter that is ahead; if it can't win, those who grant decide
constexpr unsigned ballots_for_timeline = 8;            // then it gives its WAL up
constexpr Duration stand_in_after = milliseconds(500);  // those that may lead for good have tried by then
constexpr Duration vote_wait_least = milliseconds(250); // covers a slow fdatasync on the voters
} // namespace

// ---- standing -----------------------------------------------------------------------------------------

bool Node::Impl::may_stand() const {
    if (health.own.candidacy == Candidacy::impossible && !verdict_is_overridden())
        return false;
    return role == Role::standby && is_voter() && !passed_over() && !out_of_play() && settings.kind == MemberKind::data &&
           (may_lead() || stands_in(now) || now < election.ordered_until || leads_through_pause()) && local.in_recovery &&
           local.promotable && !wal_is_damaged(local) && (!local.opening || planted(Bug::stands_while_opening)) &&
           (local.position_known || planted(Bug::restarted_believed)) &&
           (!has_unelected_wal() || stands_for_its_timeline()) &&
           raw(local.position.timeline) <= raw(durable.term) && !lags(local.position) && !lacks_known_commit(local.position, durable.self) &&
           (!configuration().paused || leads_through_pause() || now < election.ordered_until || planted(Bug::pause_ignored));
}

// The winner's timeline gets this number, and a history in the archive.  A number that is taken there, perhaps by a
// copy of the cluster that was restored for a test, would be refused for ever.
Term Node::Impl::next_term() const {
    if (stands_for_its_timeline())
        return durable.term;
    const bool later = raw(election.taken) > raw(durable.term) && !planted(Bug::archive_ignored);
    return next(later ? static_cast<Term>(raw(election.taken)) : durable.term);
}

// With failover_priority 0, or fenced, a node leads only where that is needed: it refuses its vote to those who lack WAL that is
// here, so that perhaps nobody can be elected.  Who asks for votes may lead by its own settings, whatever the record says.
// And the only voter is needed always.
bool Node::Impl::stands_in(Instant at) const {
    const auto lacks_wal = [&](const Member &member) {
        const MemberTable::Row *row = peers.table.find(member.id);
        return member.id != durable.self && member.voter && member.kind == MemberKind::data && row && (configuration().may_lead(member) || row->report.may_lead) &&
               liveness(member.id, at) == Liveness::alive && row->report.local.in_recovery &&
               row->report.local.position_known && row->report.local.position < local.position;
    };
    return !may_lead() && !planted(Bug::no_stand_in) &&
           (configuration().voter_count() == 1 || at < election.candidate_lacks_wal_until || std::ranges::any_of(configuration().members, lacks_wal));
}

// Another one that could stand now.
bool Node::Impl::is_rival(const Member &member) const {
    return member.id != durable.self && member.id != primary && member.voter && member.kind == MemberKind::data && configuration().may_lead(member) &&
           liveness(member.id, now) == Liveness::alive && peers.table.find(member.id)->report.local.in_recovery &&
           !wal_is_damaged(peers.table.find(member.id)->report.local);
}

// How many other voters should stand before this one, as far as is known.
std::size_t Node::Impl::rank() const {
    const Successor own = as_successor(durable.self);
    return std::ranges::count_if(configuration().members, [&](const Member &member) { return is_rival(member) && goes_before(as_successor(member.id), own); });
}

void Node::Impl::schedule_election() {
    if (!may_stand()) {
        election.due = never;
        return;
    }
    const Duration step = promised.over ? stagger_on_evidence : heartbeat_interval() / 4;
    const Duration chance = promised.over ? jitter_on_evidence : heartbeat_interval() / 8;
    Instant earliest = promised.over ? now : std::max(promised.until, now);
    if (!promised.over && promised.until == long_ago) // restarted: an earlier promise may still bind us
        earliest = std::max(earliest, started + lease());
    if (!may_lead())
        earliest += stand_in_after;
    earliest = std::max(earliest, refused_until());
    election.due = earliest + step * static_cast<std::int64_t>(rank()) + jitter(chance);
}

// An answer that comes after the ballot is none: where the voters are continents apart, it stays open for longer.
Duration Node::Impl::vote_wait() const {
    if (planted(Bug::late_votes_lost))
        return vote_wait_least;
    Duration wait = std::max({vote_wait_least, heartbeat_interval(), 3 * saves.took}); // the candidate saves, then the voters do
    for (const Member &member : configuration().members)
        if (const MemberTable::Row *row = peers.table.find(member.id); row && member.voter)
            wait = std::max(wait, 2 * row->rtt);
    return std::min(wait, lease());
}

// An operator's order counts for more.
Instant Node::Impl::refused_until() const { return now < election.ordered_until ? long_ago : election.stands_again_at; }

void Node::Impl::stand() {
    if (!may_stand() || campaign.ballot || receives_relay())
        return;
    if ((!promised.over && (now < promised.until || just_restarted())) || now < refused_until()) {
        schedule_election();
        return;
    }
    if (!promised.over && promised.clean_stop.holds_back(local.position))
        return; // the end of that wait schedules the election
    if (const Instant deferred = defers_until(); now < deferred) {
        election.due = std::min(deferred, now + heartbeat_interval()); // the verdicts may change meanwhile
        return;
    }
    if (planted(Bug::no_prevote) || stands_for_its_timeline()) // that term has begun already
        return begin_campaign();
    // On evidence a lost question is soon repeated, but not before the answers can be there; and ever more slowly.
    const Duration patience = std::min(std::max(retry_on_evidence * (1 << std::min(election.ballots_lost, 8u)), majority_rtt() * 3 / 2), vote_wait());
    campaign.ballot = Ballot{true, next_term(), {durable.self}, now + (promised.over ? patience : vote_wait())};
    trace("asks for pre-votes for term " + std::to_string(raw(campaign.ballot->term)) + " at " + to_string(local.position));
    VoteRequest request{true, campaign.ballot->term, local.position, promised.resigned, configuration().version, local.incomplete_to};
    for (const Member &member : configuration().members)
        if (member.voter && member.id != durable.self)
            send(member.id, request);
    count_ballot();
}

void Node::Impl::begin_campaign() {
    campaign = {.stands_for = campaign.ballot ? campaign.ballot->term : next_term()};
    shut_gate();
}

// ---- voting ---------------------------------------------------------------------------------------------

// Everything that can be refused before WAL has to be stopped.
Refusal Node::Impl::refusal_before_gate(NodeId candidate, const VoteRequest &request) const {
    // A candidate counts by its own record: a newer one may have made a voter of this node (Raft thesis, 4.1).
    if (!is_voter() && request.config_version <= configuration().version)
        return Refusal::not_voter;
    const Member *member = configuration().find(candidate);
    // By the newest record only this node votes, so it is the only one that may lead.
    const bool by_older_record = votes_alone() && request.config_version <= configuration().version;
    if (!member || member->kind != MemberKind::data || by_older_record)
        return Refusal::not_eligible;
    if (request.term < durable.term || (request.pre && request.term == durable.term))
        return Refusal::stale_term;
    if (request.term == durable.term && durable.voted_for != NodeId::none && durable.voted_for != candidate &&
        !planted(Bug::second_vote))
        return Refusal::already_voted;
    // Where disks are slow, whoever was elected a moment ago is still saving that.
    if (request.pre && candidate != durable.voted_for && now < election.winner_saves_until)
        return Refusal::promised;
    const bool gone = promised.over || (!acts() && primary_resigned(request.resigned));
    if (!gone && !planted(Bug::promise_broken) && now < (acts() ? office->lease_until : promised.until))
        return Refusal::promised;
    if (!promised.over && promised.clean_stop.holds_back(request.position))
        return Refusal::promised;
    if (!gone && !acts() && just_restarted())
        return Refusal::just_restarted;
    if (!local.position_known && settings.kind == MemberKind::data && !planted(Bug::restarted_believed))
        return Refusal::position_unknown;
    return Refusal::none;
}

// In asynchronous mode nobody else's position protects commits; the candidate may at most miss what
// the operator allows of the primary's last known position.
bool Node::Impl::behind(const VoteRequest &request) const {
    if (lacks_known_commit(request.position, durable.self))
        return true;
    if (planted(Bug::lsn_without_timeline))
        return request.position.lsn < local.position.lsn;
    const Position theirs = complete_up_to(request.position, request.incomplete_to);
    if (receives_relay() && theirs < std::min(campaign.relay->end, election.predecessor_wal)) // those commits are on their way here
        return true;
    return (theirs < demotion.wal_end.value_or(local.position) && !has_unelected_wal() && !votes_blind(request.position)) || lags(request.position);
}

// Who can't lead with the WAL that it has keeps nobody from leading with less.  But its vote then says nothing of commits (I5).  Nor does that
// of a server with WAL that it was not elected for: where its own ends without that, nothing here tells.
bool Node::Impl::votes_blind(Position candidate) const {
    const bool incomplete = local.needed.timeline != Timeline::none && local.position < local.needed;
    return out_of_play() || wal_is_damaged(local) || (has_unelected_wal() && candidate.timeline < durable.by_hand) ||
           (incomplete && (candidate < local.position || local.position.timeline != local.needed.timeline));
}

// The WAL that its vote speaks for; none: none.  Who was rewound and has not streamed since has confirmed nothing of that
// timeline, and whoever has WAL of it has every commit before.  So there this vote tells as much as any.  But it is never
// taken for a holder of what the candidate has, or its next vote would have to speak for that.
//
// The same holds for a member with damaged WAL, if the candidate has all that the member ever reported (I11).
Position Node::Impl::vouched(const VoteRequest &request) const {
    const Position candidate = request.position;
    if (wal_is_damaged(local)) {
        const bool counts = !out_of_play() && !has_unelected_wal() && vote_covers_lost_wal(local, std::max(candidate, request.incomplete_to));
        return counts ? Position{local.lost.timeline, Lsn::none} : Position{};
    }
    const Timeline newest = std::max(local.position.timeline, local.needed.timeline);
    if (local.fresh && !local.promotable && candidate.timeline >= newest)
        return {newest, Lsn::none};
    return votes_blind(candidate) ? Position{} : local.position;
}

bool Node::Impl::lags(Position position) const {
    return !configuration().synchronous && raw(position.timeline) <= raw(following.position_term) &&
           raw(position.lsn) + settings.max_lag_on_failover < raw(following.position) && !planted(Bug::lag_ignored);
}

// What lags() will say on the standbys of this primary.
bool Node::Impl::lags_behind_own_wal(Position position) const {
    return !configuration().synchronous && raw(position.lsn) + settings.max_lag_on_failover < raw(local.position.lsn);
}

void Node::Impl::on_vote_request(NodeId candidate, const VoteRequest &request) {
    if (!acts() && primary_resigned(request.resigned))
        note_resigned(request.resigned, Resign{}, {LossCause::resigned, "the primary resigned, according to " + name_of(candidate)});
    Refusal refusal = refusal_before_gate(candidate, request);
    if (refusal == Refusal::none && behind(request) && !overlooks_position_of(candidate))
        refusal = Refusal::position_behind;
    if (refusal == Refusal::position_behind)
        election.candidate_lacks_wal_until = now + lease() + stand_in_after; // it is given that time first
    if (refusal == Refusal::promised && request.pre)
        election.too_early = EarlyRequest{candidate, request, now};
    if (refusal != Refusal::none || request.pre) {
        answer_vote(candidate, request, refusal);
        if (refusal == Refusal::none && election.due != never) // let it try before standing oneself
            election.due = std::max(election.due, now + 2 * stagger_on_evidence + flushes_per_save * slowest_flush(configuration(), peers.table, Duration{0}, now));
        return;
    }
    if (acts()) // its lease has run out; nothing it acknowledges may come after the vote
        step_down("votes for " + name_of(candidate) + " in term " + std::to_string(raw(request.term)));
    campaign.vote = PendingVote{candidate, request};
    if (planted(Bug::vote_with_open_gate))
        return decide_vote();
    shut_gate();
}

// The candidate has seen the primary's end a moment sooner.  Its ballot is still open, and it would ask again only after a pause.
void Node::Impl::answer_again() {
    const std::optional<EarlyRequest> early = std::exchange(election.too_early, std::nullopt);
    if (early && now - early->at < retry_on_evidence && configuration().find(early->candidate))
        on_vote_request(early->candidate, early->request);
}

void Node::Impl::answer_vote(NodeId candidate, const VoteRequest &request, Refusal refusal) {
    trace((refusal == Refusal::none ? std::string("grants ") : std::string("refuses ")) + (request.pre ? "pre-vote" : "vote") +
          " of term " + std::to_string(raw(request.term)) + " to " + name_of(candidate) +
          (refusal == Refusal::none ? "" : std::string(": ") + to_string(refusal)) + " (candidate at " +
          to_string(request.position) + ", here " + to_string(local.position) + ")");
    VoteReply reply{request.pre, request.term, refusal == Refusal::none, refusal, vouched(request), std::nullopt};
    if (request.config_version < configuration().version)
        reply.configuration = configuration();
    send(candidate, reply);
}

// The gate is shut and the position read: now a vote may be decided or a campaign begin.
void Node::Impl::gate_closed(const LocalState &state) {
    if (!planted(Bug::position_before_gate))
        local = state;
    following.gate_shutting = false;
    announce_resignation();
    if (campaign.vote)
        decide_vote();
    if (std::exchange(campaign.takes_over, false))
        return take_over();
    const std::optional<Term> term = std::exchange(campaign.stands_for, std::nullopt);
    if (!term) {
        consider_gate(); // the position can't move any more: now it may be compared
        return;
    }
    if (!may_stand() || *term != next_term()) {
        schedule_election();
        return;
    }
    become(Role::candidate, "a majority would vote for it");
    ask_for_votes(*term, local.position);
}

void Node::Impl::ask_for_votes(Term term, Position at) {
    durable.term = term;
    durable.voted_for = durable.self;
    follow_nobody();
    election.elected_at = at;
    persist();
    // Ever longer for voters whose disks are slow: that they are there, the pre-votes have just shown.
    const Duration patience = vote_wait() * (1 << std::min(election.ballots_lost / 2, 3u));
    campaign.ballot = Ballot{false, durable.term, {durable.self}, now + patience + jitter(vote_wait() / 2)};
    campaign.ballot->began = now;
    trace("starts an election for term " + std::to_string(raw(durable.term)) + " at " + to_string(at));
    VoteRequest request{false, durable.term, at, promised.resigned, configuration().version, local.incomplete_to};
    for (const Member &member : configuration().members)
        if (member.voter && member.id != durable.self)
            send(member.id, request);
    count_ballot();
}

// PostgreSQL has opened on a timeline with a later number than that of the term.  Two servers that never met could both
// have it, unless it is the number of a term that this one was elected for (I1).  So it stands for that term as it is,
// writable and fenced, with the WAL by which it was elected: nothing was acknowledged since.  That WAL counts as one of the
// term that it has won: what an older primary alone has beyond it, was not acknowledged either.
void Node::Impl::stand_for_timeline() {
    const auto number = static_cast<Term>(raw(local.position.timeline));
    const Position elected_with{timeline_of(durable.term), election.elected_at.lsn};
    leave_office();
    promised.resigned = {durable.term, durable.incarnation}; // nobody is bound by the promises of that term any more
    durable.by_hand = local.position.timeline;               // until it has won; also for who finds this on disk
    become(Role::candidate, "PostgreSQL opened on timeline " + std::to_string(raw(number)) + ", not " +
                                std::to_string(raw(durable.term)) + ": starts an election for the term of that number");
    ask_for_votes(number, elected_with);
}

// What the step above has left on disk, if the worker ended before that term was won or lost.
bool Node::Impl::stands_for_its_timeline() const {
    return is_voter() && durable.voted_for == durable.self && durable.by_hand == local.position.timeline &&
           durable.by_hand == timeline_of(durable.term);
}

// To be taken for promoted by hand would cost its vote, and a commit that it has one of its holders.  It may ask with
// the WAL of its own timeline: if anybody else has won the term of that number, a majority refuses (I1).
void Node::Impl::stand_for_timeline_again() {
    become(Role::candidate, "continues the election for the term of its timeline, " + std::to_string(raw(durable.term)));
    ask_for_votes(durable.term, local.position);
}

// Its machine had ended, so it has stood as a standby.  Nobody else has led the term of its timeline, nor will: that WAL
// counts.  But PostgreSQL opens on a later number, whose votes it needs.
void Node::Impl::take_timeline() {
    campaign.ballot.reset();
    durable.by_hand = Timeline::none;
    persist();
    become(Role::standby, "has the votes for its timeline, " + std::to_string(raw(durable.term)));
    schedule_election();
}

void Node::Impl::decide_vote() {
    const PendingVote vote = *campaign.vote;
    campaign.vote.reset();
    if (vote.request.term < durable.term)
        return;
    if (behind(vote.request) && !overlooks_position_of(vote.candidate)) {
        answer_vote(vote.candidate, vote.request, Refusal::position_behind);
        return;
    }
    if (role == Role::candidate && vote.candidate != durable.self) {
        campaign.ballot.reset();
        become(Role::standby, "votes for " + name_of(vote.candidate));
    }
    check_writable();
    if (configuration().cluster == no_cluster)
        return; // it has given up its identity, and with that its vote
    durable.term = vote.request.term;
    durable.voted_for = vote.candidate;
    election.last_vote = {vote.request.term, vote.request.position};
    follow_nobody();
    campaign.ballot.reset();
    campaign.relay.reset(); // WAL that the winner lacks would have to be rewound
    const Duration flush = slowest_flush(configuration(), peers.table, saves.flush_time.recent(now), now);
    const Instant winner_due = now + std::max(2 * vote_wait(), flushes_per_save * flush + vote_wait());
    election.relay_again_at = winner_due;
    if (!planted(Bug::vote_not_stored))
        persist();
    answer_vote(vote.candidate, vote.request, Refusal::none);
    election.winner_saves_until = saves.took > Duration{0} ? winner_due : long_ago;
    demotion.due = std::min(demotion.due, now + Demotion::time_for_answer);
    // Leave the winner time to be counted and heard before standing oneself.
    election.due = may_stand() ? winner_due + jitter(vote_wait()) : never;
}

// ---- counting ------------------------------------------------------------------------------------------

void Node::Impl::on_vote_reply(const Message &message, const VoteReply &reply) {
    if (reply.configuration)
        consider_configuration(*reply.configuration, message.term);
    if (!campaign.ballot || campaign.ballot->pre != reply.pre || campaign.ballot->term != reply.term) {
        if (message.term > durable.term && !acts() && role == Role::standby)
            adopt_term(message.term);
        return;
    }
    if (reply.granted) {
        campaign.ballot->granted.insert(message.from);
        campaign.ballot->refused.erase(message.from); // that was the answer to an earlier ballot for the same term
        if (reply.position == local.position)
            campaign.ballot->equal.insert(message.from);
        if (reply.position == Position{} && !planted(Bug::restarted_believed)) // by a record that it has not seen yet its WAL may be needed
            campaign.ballot->blind.insert(message.from);
        count_ballot();
        return;
    }
    campaign.ballot->refusal = name_of(message.from) + " refuses: " + to_string(reply.refusal);
    trace(campaign.ballot->refusal);
    campaign.ballot->refused.insert(message.from);
    if (message.term >= campaign.ballot->term && message.term > durable.term) {
        adopt_term(message.term);
        schedule_election();
        return;
    }
    const bool behind = reply.refusal == Refusal::position_behind, ahead = behind && reply.position > local.position;
    // The primary that has handed over is ahead while a transaction continues there, but its vote is not needed.
    const bool continues = (campaign.ballot->is_costly || message.from == election.predecessor) && can_still_win();
    const Member *voter = continues ? nullptr : configuration().find(message.from); // to give way to
    if (ahead && voter && fetches_wal_of(*voter, reply.position))
        return lose_ballot(name_of(message.from) + " is ahead");
    if (ahead && order_stands(now) && election.ballots_lost > 0) { // at first it may be half a record, which recovery gives up
        end_order(name_of(message.from) + " has more WAL (up to " + in_words(reply.position) + ", here up to " +
                      in_words(local.position) + ")",
                  message.from);
        return lose_ballot(name_of(message.from) + " is ahead");
    }
    if (ahead && voter && configuration().may_lead(*voter)) {
        if (!campaign.ballot->passed_on) // one only: two that are told at the same moment split the votes
            send(message.from, StandNow{});
        campaign.ballot->passed_on = true;
        if (election.ballots_lost < ballots_given_way)
            return lose_ballot(name_of(message.from) + " is ahead");
    }
    if (can_still_win())
        return;
    if (behind && !ahead && !configuration().synchronous && order_stands(now))
        end_order(name_of(message.from) + " knows a primary position that is more than max_lag_on_failover ahead", NodeId::none);
    lose_ballot("too many voters have refused");
}

// Nobody answers a ballot twice.  Who waits for what can't come stays a candidate, deaf to those who ask
// it to stand, and meets the same rivals again at the same moments.
bool Node::Impl::can_still_win() const {
    std::set<NodeId> possible;
    for (const Member &member : configuration().members)
        if (member.voter && !campaign.ballot->refused.contains(member.id))
            possible.insert(member.id);
    return wins_election(configuration(), possible);
}

void Node::Impl::count_ballot() {
    if (!campaign.ballot || !has_majority(configuration(), campaign.ballot->granted))
        return;
    if (!is_voter()) // by a record that it was shown meanwhile; every step of a primary counts on its own vote
        return lose_ballot("this node is no longer a voter");
    if (wal_is_damaged(local)) // found since it asked
        return lose_ballot(damage_text());
    std::set<NodeId> knowing = campaign.ballot->granted;
    for (NodeId id : campaign.ballot->blind)
        knowing.erase(id);
    if (!know_commits(configuration(), knowing))
        return;
    if (campaign.ballot->pre)
        begin_campaign();
    else if (has_unelected_wal())
        take_timeline();
    else
        win("elected", !configuration().sync.set.empty());
}

void Node::Impl::lose_ballot(const std::string &why) {
    if (role == Role::candidate && promoted_by_hand() && !local.in_recovery) { // it can't stand for another number
        if (now < campaign.ballot->deadline)
            return;
        if (campaign.ballot->refused.empty() || ++election.ballots_lost < ballots_for_timeline) // silence is no verdict: nobody is reached
            return ask_for_votes(durable.term, election.elected_at);
    }
    const std::string refusal = campaign.ballot && !campaign.ballot->refusal.empty() ? "; " + campaign.ballot->refusal : "";
    campaign.ballot.reset();
    if (role == Role::candidate)
        become(Role::standby, "not elected in term " + std::to_string(raw(durable.term)) + ": " + why);
    schedule_election();
    if (election.due == never)
        return;
    ++election.ballots_lost;
    const Duration first = promised.over ? retry_on_evidence : heartbeat_interval();
    const Duration pause = std::min(first * (1 << std::min(election.ballots_lost, 8u)), std::max(first, retry_at_most));
    election.due = std::max(election.due, now + pause / 2 + jitter(pause));
    if (order_stands(now))
        reason = "is a candidate at an operator's request, and is not elected yet: " + why + refusal;
    trace("pre-vote or vote lost: " + why);
}

void Node::Impl::win(const std::string &how, bool has_all_commits) {
    const Ballot won = campaign.ballot.value_or(Ballot{});
    durable.by_hand = Timeline::none; // what is here was elected
    durable.writes_on = timeline_of(durable.term);
    history.clear();
    peers.stored_versions.clear();
    election.ballots_lost = 0;
    election.ordered_until = long_ago;
    election.due = never;
    enter_office();
    office->since = now;
    become(Role::promoting, how + " in term " + std::to_string(raw(durable.term)) +
                                (!may_lead() ? ", though its " + why_not_to_lead() + ": will switch over when another member can be the primary" : ""));
    first_record(won);
    note_own_settings();
    apply_sync();
    const Term stock = static_cast<Term>(raw(local.position.timeline) + 1);
    const Position replay_to = planted(Bug::replay_not_awaited) ? Position{} : election.elected_at;
    out.push_back(Promote{planted(Bug::timeline_reused) ? stock : durable.term, replay_to, !has_all_commits, stall_timeout()});
}

} // namespace pg_ha
