// SPDX-License-Identifier: PostgreSQL
//
// Each check runs at the moment at which the promise could first be seen broken.
#include "checkers.hpp"
#include "world.hpp"

#include "core/quorum.hpp"
#include "core/wal_safety.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::sim {

namespace {
std::string text(Term term) {
    return std::to_string(raw(term));
}
std::string text(NodeId id) {
    return std::to_string(raw(id) % 10000);
}
// Promoted for an earlier term, it opened with the number of this one.
bool opened_as(const Host &host, Term term) {
    const Postgres &postgres = host.postgres;
    return !postgres.in_recovery && host.world.wal.branch(postgres.wal.branch).timeline == timeline_of(term);
}

} // namespace

// ---- votes ---------------------------------------------------------------------------------------------

// A process reads its state: it may know more than it was told (a save that failed and yet was stored),
// never less.
// S13: a host that was put back speaks as somebody who it is not.  What it says is kept apart; it has to have no effect.
Checkers::Stored *Checkers::stored_of(Host &host, NodeId id) {
    if (id == host.impostor && id != NodeId::none)
        return &impostors_[static_cast<std::size_t>(host.index)];
    const auto found = stored_.find(id);
    return found == stored_.end() ? nullptr : &found->second;
}

void Checkers::started(Host &host, const DurableState &state) {
    primary_known_at_.erase(state.self);
    if (state.self == host.impostor) {
        *stored_of(host, state.self) = {state.incarnation, state.term, state.voted_for, state.configuration,
                                        state.configuration.version, host.now()};
        if (!host.known_by_peers_only)
            world_.unsafe("S13: " + host.name + " starts as who it was, although its directories do not belong together");
        return;
    }
    Stored &stored = stored_[state.self];
    if (state.term < stored.term)
        world_.unsafe("S1: " + host.name + " starts in term " + text(state.term) + " after " + text(stored.term));
    if (state.incarnation <= stored.incarnation)
        world_.unsafe("S1: " + host.name + " starts with an incarnation that it had before");
    if (state.term > stored.term)
        stored.voted_for = state.voted_for;
    stored.term = state.term;
    stored.incarnation = state.incarnation;
    stored.started = host.now();
    stored.configuration = state.configuration;
    stored.newest = std::max(stored.newest, state.configuration.version);
    if (state.configuration.cluster != no_cluster) // its worker may have died while it saved this one
        records_.try_emplace(state.configuration.version, state.configuration);
}

void Checkers::saved(Host &host, const DurableState &state) {
    for (int i = 0; i < world_.options.hosts; i++) // perhaps for less than a moment
        if (state.configuration.fences.contains(world_.host(i).name))
            world_.copies->interrupted(world_.host(i));
    if (state.self == host.impostor) {
        Stored &own = *stored_of(host, state.self);
        own = {state.incarnation, state.term, state.voted_for, state.configuration, own.newest, own.started};
        return;
    }
    Stored &stored = stored_[state.self];
    if (state.term < stored.term)
        world_.unsafe("S1: " + host.name + " goes back from term " + text(stored.term) + " to " + text(state.term));
    if (state.incarnation < stored.incarnation)
        world_.unsafe("S1: the incarnation of " + host.name + " goes back");
    if (state.term == stored.term && stored.voted_for != NodeId::none && state.voted_for != stored.voted_for)
        world_.unsafe("S1: " + host.name + " changes its vote in term " + text(state.term));
    if (state.term > stored.term && state.voted_for == state.self)
        stands(host, state);
    if (state.configuration.version != stored.configuration.version)
        changes_record(host, stored, state);
    for (auto &[voter, promise] : newest_promise_) // what a primary has let go of, a longer lease does not bring back
        if (promise.primary == state.self && stored.configuration.lease > Duration{0})
            promise.until = std::min(promise.until, promise.given + stored.configuration.lease);
    stored = {state.incarnation, state.term, state.voted_for, state.configuration,
              std::max(stored.newest, state.configuration.version), stored.started};
}

// A switchover loses nothing, in either mode: what its primary acknowledged, the successor has.
void Checkers::handed_over(Host &host, NodeId successor) {
    told_to_stand(successor);
    const WalPoint own = host.postgres.wal;
    const std::uint64_t acknowledged = world_.wal.branch(own.branch).acknowledged;
    for (int i = 0; i < world_.options.hosts; i++) {
        const Host &other = world_.host(i);
        if (other.id() == successor && other.impostor == NodeId::none && acknowledged != 0 &&
            !other.postgres.answers_for({own.branch, acknowledged}))
            world_.unsafe("S4: " + host.name + " hands over to " + other.name + ", which lacks a commit acknowledged at " +
                          to_string(world_.wal.position({own.branch, acknowledged})));
    }
}

// A new term deposes the primary of the old one, so nobody may begin one before a majority would vote.
void Checkers::stands(Host &host, const DurableState &state) {
    if (opened_as(host, state.term))
        return; // PostgreSQL has chosen the number, and the node asks for the votes that go with it
    if (!host.postgres.in_recovery)
        return; // the only voter keeps its vote in a term that deposes it
    const std::set<NodeId> &would_vote = pre_votes_[{state.term, state.self}];
    const Stored &before = stored_[state.self];
    const auto last = primaries_.find(before.configuration.version.term);
    // Its record may be all that there is of it, if it died before it said so to anybody.
    const bool led = last != primaries_.end() ? last->second == state.self : before.configuration.recorded_by == state.self;
    if (before.configuration.paused && !led && !told_to_stand_.contains(state.self))
        world_.unsafe("L4: " + host.name + " begins term " + text(state.term) + " although elections are paused");
    if (timeline_of(state.term) <= host.disk.facts_at_decision().archive_seen)
        world_.unsafe("S9: " + host.name + " begins term " + text(state.term) +
                      ", whose timeline it can't archive: a copy has done that");
    std::size_t count = 0;
    for (const Member &member : state.configuration.members)
        count += member.voter && (member.id == state.self || would_vote.contains(member.id));
    if (2 * count <= state.configuration.voter_count())
        world_.unsafe("L3: " + host.name + " begins term " + text(state.term) + " with the pre-votes of " +
                      std::to_string(count) + " of " + std::to_string(state.configuration.voter_count()) + " voters");
}

// Who enters S must be able to confirm commits: it has streamed a moment ago.  Where clocks stand still with their
// machines, nobody knows what a moment is.
void Checkers::enters_sync_set(Host &host, const Stored &stored, const DurableState &state) {
    if (world_.options.clocks_stop || world_.forced) // a forced primary may find its record replaced by another of its own term
        return;
    const std::vector<NodeId> &before = stored.configuration.sync.set, &now = state.configuration.sync.set;
    for (int i = 0; i < world_.options.hosts; i++) {
        Host &other = world_.host(i);
        const auto in = [&](const std::vector<NodeId> &set) {
            return other.disk.state() && std::find(set.begin(), set.end(), other.disk.state()->self) != set.end();
        };
        if (&other != &host && in(now) && !in(before) && !other.postgres.streaming() &&
            host.disk.facts_at_decision().at - other.postgres.last_streamed > world_.options.standby_timeout() + world_.options.lease)
            world_.violation(Outcome::stuck, "L2: " + host.name + " lets " + other.name +
                                                 " into the sync set, which does not stream");
    }
}

void Checkers::changes_record(Host &host, const Stored &stored, const DurableState &state) {
    const Version before = stored.configuration.version, now = state.configuration.version;
    if (const auto known = records_.try_emplace(now, state.configuration).first; known->second != state.configuration)
        world_.unsafe("S12: " + host.name + " stores configuration " + text(now.term) + "." + std::to_string(now.index) +
                      " with other contents than others");
    const auto primary = primaries_.find(now.term);
    if (now.term != state.term || state.voted_for != state.self ||
        (primary != primaries_.end() && primary->second != state.self))
        return; // somebody else's
    for (BranchId b = 0; world_.options.synchronous && b < world_.wal.count(); b++)
        if (const Branch &branch = world_.wal.branch(b);
            branch.timeline <= timeline_of(now.term) && branch.acknowledged != 0 &&
            !elections_see(state.configuration, {b, branch.acknowledged}))
            world_.unsafe("S7: " + host.name + " records a write quorum of " +
                          std::to_string(state.configuration.sync.quorum) + " of " +
                          std::to_string(state.configuration.sync.set.size()) + ", who do not have the commit at " +
                          to_string(world_.wal.position({b, branch.acknowledged})));
    if (now.term != before.term || now.index <= before.index)
        return;
    enters_sync_set(host, stored, state);
    std::size_t count = 0;
    for (const Member &member : stored.configuration.members)
        if (const auto voter = stored_.find(member.id); member.voter && voter != stored_.end())
            count += voter->second.newest >= before;
    // A second voter may be given up again by the first one, which is in each majority so far.
    const auto needed = [&](const Configuration &c, std::size_t voters) { return c.voter_count() <= voters && c.is_voter(state.self); };
    // One save may take a vote back and give it again: then the record of one voter between them is on no disk.
    auto earlier = std::make_reverse_iterator(records_.find(before));
    while (earlier != records_.rend() && earlier->second.voter_count() == 2 && needed(earlier->second, 2))
        ++earlier;
    const bool takes_back = needed(state.configuration, 2) && needed(stored.configuration, 2) && earlier != records_.rend() &&
                            needed(earlier->second, 1);
    if (2 * count <= stored.configuration.voter_count() && !takes_back)
        world_.unsafe("S12: " + host.name + " records configuration " + text(now.term) + "." +
                      std::to_string(now.index) + " while " + text(before.term) + "." + std::to_string(before.index) +
                      " is not on the disks of a majority");
}

// ---- promises and leases ---------------------------------------------------------------------------------

void Checkers::promised(Host &host, const Message &message, const HeartbeatReply &reply) {
    if (asked_nothing_.contains({message.to, reply.sent}))
        return;
    const Stored &primary = stored_[message.to];
    const bool of_this_run = reply.sent >= primary.started;
    const Promise promise{message.term, of_this_run ? primary.incarnation : Incarnation::none, host.index,
                          host.now() + reply.promised, message.to, host.now()};
    const Instant before = std::exchange(promises_[{message.term, message.from}], promise).until;
    newest_promise_[message.from] = promise;
    for (int i = 0; promise.until < before && i < world_.options.hosts; i++) // an operator has made the lease shorter
        if (world_.host(i).id() == message.to)
            outlives_no_promise(world_.host(i));
}

// Where no synchronous standby protects commits, a promise ends early only by the primary's own word.
void Checkers::keeps_promise(Host &host, const Message &message, Term term) {
    const Promise &promise = newest_promise_[message.from];
    const bool resigned = newest_resignation_ >= Resignation{promise.term, promise.primary_incarnation};
    // Where an operator has made the lease shorter, its primary counts no longer on more.
    const Duration lease = stored_[promise.primary].configuration.lease;
    const Instant until = lease > Duration{0} ? std::min(promise.until, promise.given + lease) : promise.until;
    if (!world_.options.synchronous && term > promise.term && host.now() < until && !resigned)
        world_.unsafe("S3: " + host.name + " grants a vote of term " + text(term) +
                      " although it has promised the primary of term " + text(promise.term) + " to wait");
}

// By any clock: until the lease has ended, so many voters are bound that nobody else can be elected.
void Checkers::lease_set(Host &host, Instant until) {
    leases_[static_cast<std::size_t>(host.index)] = until;
    outlives_no_promise(host);
}

void Checkers::outlives_no_promise(Host &host) {
    const Instant until = leases_[static_cast<std::size_t>(host.index)];
    if (until <= host.now() || world_.options.clocks_stop)
        return;
    const Stored &stored = stored_[host.id()];
    const Time end = host.world_time(until) - 100 * microsecond; // clocks here move in small steps
    std::size_t bound = 0;
    for (const Member &member : stored.configuration.members) {
        const auto promise = promises_.find({stored.term, member.id});
        bound += member.voter && (member.id == host.id() ||
                                  (promise != promises_.end() &&
                                   world_.host(promise->second.host).local_time(end) <= promise->second.until));
    }
    if (2 * bound <= stored.configuration.voter_count())
        world_.unsafe("S3: " + host.name + " takes a lease that outlives the promises of all but " +
                      std::to_string(bound) + " of " + std::to_string(stored.configuration.voter_count()) + " voters");
}

// An identity that was lost or given up can't elect any more, with or without the commit.
bool Checkers::elects_only_with(NodeId member, WalPoint commit) {
    for (int i = 0; i < world_.options.hosts; i++) {
        const Host &host = world_.host(i);
        if (contains(host.disk.lost_identities(), member))
            return true;
        if (host.disk.state() && host.disk.state()->self == member)
            return host.disk.usable() && host.impostor == NodeId::none && host.postgres.answers_for(commit);
    }
    return true;
}

// Does every group of members that could elect under this record have one that holds the commit?
bool Checkers::elections_see(const Configuration &configuration, WalPoint commit) {
    const std::vector<NodeId> &set = configuration.sync.set;
    const auto bound = std::count_if(set.begin(), set.end(), [&](NodeId id) { return elects_only_with(id, commit); });
    return set.empty() || bound >= configuration.sync.quorum;
}

void Checkers::vote_sent(Host &host, const Stored &stored, const Message &message, const VoteReply &reply) {
    if (stored.term != reply.term || stored.voted_for != message.to)
        world_.unsafe("S1: " + host.name + " grants a vote of term " + text(reply.term) + " that is not on its disk");
    const auto [vote, fresh] = votes_.try_emplace({reply.term, message.from}, message.to);
    if (!fresh && vote->second != message.to)
        world_.unsafe("S1: " + host.name + " votes twice in term " + text(reply.term));
    const Position position = host.witness() ? Position{} : host.disk.facts_at_decision().position;
    const DurableState *state = host.disk.usable();
    const bool may_say_nothing = reply.position == Position{} && (stored.configuration.fences.contains(host.name) || (state && state->by_hand != Timeline::none));
    const bool claims_no_wal = reply.position.lsn == Lsn::none && host.disk.facts_at_decision().lacks_wal;
    if (host.postgres.in_recovery && reply.position != position && !may_say_nothing && !claims_no_wal)
        world_.unsafe("S6: " + host.name + " reports " + to_string(reply.position) + " with its vote, but has " +
                      to_string(position));
    if (host.postgres.streaming())
        world_.unsafe("S6: " + host.name + " votes while it still receives WAL");
}

void Checkers::sent(Host &host, const Message &message) {
    const Stored *found = stored_of(host, message.from);
    if (!found)
        return world_.unsafe("S1: " + host.name + " speaks as an identity that is not on its disk");
    const Stored &stored = *found;
    if (message.term > stored.term)
        world_.unsafe("S1: " + host.name + " speaks of term " + text(message.term) + " before it is on its disk");
    if (message.incarnation != stored.incarnation)
        world_.unsafe("S1: " + host.name + " speaks with another incarnation than the one on its disk");
    if (message.from == host.impostor)
        return; // nobody may listen; if somebody does, there will be a winner without enough votes
    if (const HeartbeatReply *reply = std::get_if<HeartbeatReply>(&message.body);
        reply && host.saves() && stored.configuration.is_voter(message.from) && reply->config_version > stored.configuration.version)
        world_.unsafe("S1: " + host.name + " confirms a configuration before it is on its disk");
    if (const VoteReply *reply = std::get_if<VoteReply>(&message.body); reply && reply->granted && !reply->pre)
        vote_sent(host, stored, message, *reply);
    else if (reply && reply->granted)
        pre_votes_[{reply->term, message.to}].insert(message.from);
    else if (reply && !reply->pre)
        refused_.emplace(reply->term, message.to);
    if (const VoteReply *reply = std::get_if<VoteReply>(&message.body); reply && reply->granted)
        keeps_promise(host, message, reply->term);
    if (const HeartbeatReply *reply = std::get_if<HeartbeatReply>(&message.body); reply && reply->follows)
        promised(host, message, *reply);
    if (const VoteRequest *request = std::get_if<VoteRequest>(&message.body); request && opened_as(host, request->term))
        newest_resignation_ = std::max(newest_resignation_, request->resigned); // its own: it gives one term up for the next
    if (const Resign *resign = std::get_if<Resign>(&message.body)) {
        newest_resignation_ = std::max(newest_resignation_, {message.term, message.incarnation});
        if (resign->successor != NodeId::none && resign->successor != message.from)
            handed_over(host, resign->successor);
    }
    if (const Heartbeat *heartbeat = std::get_if<Heartbeat>(&message.body);
        heartbeat && heartbeat->primary == message.from)
        leads(host, message.from, message.term);
    if (const Heartbeat *heartbeat = std::get_if<Heartbeat>(&message.body); heartbeat && heartbeat->asks_nothing)
        asked_nothing_.emplace(message.from, heartbeat->sent);
}

// ---- one primary per term --------------------------------------------------------------------------------

void Checkers::leads(Host &host, NodeId id, Term term) {
    const auto [primary, fresh] = primaries_.try_emplace(term, id);
    if (!fresh && primary->second != id && !world_.forced) // see forced()
        world_.unsafe("S1: " + host.name + " (" + text(id) + ") leads term " + text(term) + ", which " +
                      text(primary->second) + " leads");
}

// Where operators force several servers, elections on one side may reach the number of another; then the older one gives way as soon
// as they hear each other.  But by one record no two are ever forced into one term.
void Checkers::forced(Host &host, const DurableState &state) {
    std::vector<NodeId> members;
    for (const Member &member : state.configuration.members)
        members.push_back(member.id);
    const auto [other, fresh] = forced_.try_emplace({state.term, members}, state.self);
    if (!fresh && other->second != state.self)
        world_.unsafe("S1: " + host.name + " is forced to lead term " + text(state.term) + ", as " + text(other->second) + " was");
}

// Nobody takes an identity from a member but a fault, or an operator who removes it.
void Checkers::forgets(Host &host, NodeId identity) {
    const bool by_fault = host.impostor != NodeId::none || contains(host.disk.lost_identities(), identity);
    const bool by_hand = host.postgres.wal.branch != no_branch && world_.wal.branch(host.postgres.wal.branch).by_hand;
    bool member = false, removed = false; // perhaps a moment before it was admitted again
    for (const auto &[version, record] : records_) {
        removed |= member && !record.find(identity);
        member = record.find(identity) != nullptr;
    }
    if (!by_fault && !by_hand && member && !removed)
        world_.unsafe("S13: " + host.name + " gives up its identity, although it is a member and nothing has happened to it");
}

// An elected primary whose timeline got another number than that of its term stays who it is, unless it was refused the
// votes of that number, or others have voted for somebody else since: each vote that is given up without need brings a
// cluster nearer to where nobody is elected.
void Checkers::gives_up(Host &host, NodeId identity) {
    if (host.postgres.wal.branch == no_branch || !world_.wal.branch(host.postgres.wal.branch).by_hand ||
        stored_[identity].voted_for != identity)
        return;
    if (host.postgres.in_recovery || host.impostor != NodeId::none || contains(host.disk.lost_identities(), identity))
        return;
    const Timeline opened = world_.wal.branch(host.postgres.wal.branch).timeline;
    const bool needed = std::any_of(stored_.begin(), stored_.end(), [&](const auto &entry) {
        const Stored &other = entry.second;
        return timeline_of(other.term) >= opened && other.voted_for != NodeId::none && other.voted_for != identity;
    });
    if (!needed && !refused_.contains({static_cast<Term>(raw(opened)), identity}))
        world_.unsafe("S13: " + host.name + " gives up its identity, although nobody else stood for the number of its timeline");
}

void Checkers::promotion_asked(Host &host, Term term) {
    statistics.elections++;
    if (host.impostor != NodeId::none)
        world_.unsafe("S13: " + host.name + " is elected as who it is not any more");
    const Stored &stored = stored_[host.id()];
    const bool by_hand = host.postgres.wal.branch != no_branch && world_.wal.branch(host.postgres.wal.branch).by_hand; // a moment ago
    if (!host.postgres.in_recovery && !opened_as(host, term) && !by_hand)
        world_.unsafe("S1: " + host.name + " is told to promote, but is writable");
    if (stored.term != term || stored.voted_for != host.id())
        world_.unsafe("S1: " + host.name + " promotes to term " + text(term) + " without its own vote on disk");
    if (host.postgres.opening())
        world_.unsafe("L3: " + host.name + " is elected in term " + text(term) + " while it is still promoted for an earlier one");
    leads(host, host.id(), term);
    elected_by_members(host, term);
    if (!world_.options.synchronous)
        loses_no_more_than_allowed(host, term);
}

void Checkers::elected_by_members(Host &host, Term term) {
    const Configuration &configuration = stored_[host.id()].configuration;
    std::size_t count = 0;
    for (const Member &member : configuration.members) {
        const auto vote = votes_.find({term, member.id});
        count += member.voter && (member.id == host.id() || (vote != votes_.end() && vote->second == host.id()));
    }
    if (2 * count <= configuration.voter_count())
        world_.unsafe("S13: " + host.name + " is elected in term " + text(term) + " with the votes of " +
                      std::to_string(count) + " of " + std::to_string(configuration.voter_count()) +
                      " voters that are who they say");
}

// How far the primary was, as far as a voter has heard since it was started.
void Checkers::received(Host &host, const Message &message) {
    const Heartbeat *heartbeat = std::get_if<Heartbeat>(&message.body);
    if (!heartbeat || !host.driver() || heartbeat->primary != message.from || heartbeat->history_confirmed == Lsn::none ||
        message.term != host.driver()->durable().term || newest_resignation_ >= Resignation{message.term, message.incarnation})
        return;
    primary_known_at_[host.id()] = {message.term, heartbeat->history_confirmed};
}

void Checkers::loses_no_more_than_allowed(Host &host, Term term) {
    const Position end = world_.wal.position(host.postgres.wal);
    for (const auto &[voter, known] : primary_known_at_) {
        const auto vote = votes_.find({term, voter});
        const bool for_it = voter == host.id() || (vote != votes_.end() && vote->second == host.id());
        if (for_it && raw(known.first) < raw(term) && raw(end.timeline) <= raw(known.first) && raw(end.lsn) + world_.options.max_lag < raw(known.second))
            world_.unsafe("S5: " + host.name + " is elected at " + to_string(end) + ", but a voter has heard of " +
                          to_string(known.second) + " in term " + text(known.first));
    }
}

void Checkers::promoted(Host &host) {
    const WalPoint head = host.postgres.wal;
    const Timeline timeline = world_.wal.branch(head.branch).timeline;
    for (BranchId b = 0; b < head.branch; b++)
        if (world_.wal.branch(b).timeline == timeline && !world_.wal.branch(b).by_hand && !world_.forced)
            world_.unsafe("S9: timeline " + std::to_string(raw(timeline)) + " is used twice, now by " + host.name);
    if (newest_acknowledger_ != no_branch)
        statistics.failovers++;
    world_.trace(host, "PROMOTED to timeline " + std::to_string(raw(timeline)) + " at " +
                           to_string(world_.wal.position(head)));
    lost_writes(head, host.name + " was promoted");
}

void Checkers::lost_writes(WalPoint head, const std::string &who) {
    for (BranchId b = 0; b < world_.wal.count(); b++) {
        const Branch &branch = world_.wal.branch(b);
        if (branch.timeline > world_.wal.branch(head.branch).timeline)
            continue;
        if (world_.options.synchronous && branch.seen != 0 && !world_.wal.contains(head, {b, branch.seen}))
            world_.unsafe("S8: " + who + " at " + to_string(world_.wal.position(head)) + " without what sessions saw at " +
                          to_string(world_.wal.position({b, branch.seen})));
        if (branch.acknowledged == 0 || world_.wal.contains(head, {b, branch.acknowledged}))
            continue;
        statistics.lost++;
        if (world_.options.synchronous)
            world_.unsafe("S4: " + who + " at " + to_string(world_.wal.position(head)) +
                          " without the acknowledged commit at " +
                          to_string(world_.wal.position({b, branch.acknowledged})));
    }
}

// ---- WAL ---------------------------------------------------------------------------------------------------

void Checkers::gate_opened(Host &host, const OpenGate &upstream) {
    const Stored *stored = stored_of(host, host.id()); // of a copy put back: what the copy knows, until it is refused
    const Term own = stored ? stored->term : Term::none;
    if (upstream.term < own)
        world_.unsafe("S6: " + host.name + " opens its gate for term " + text(upstream.term) + ", older than its own " +
                      text(own));
}

void Checkers::rejoin_asked(Host &host, const Rejoin &rejoin) {
    const WalTree &wal = world_.wal;
    if (const Stored *stored = stored_of(host, host.id()); stored && rejoin.term != stored->term)
        world_.unsafe("S6: " + host.name + " wants to be rewound to the primary of term " + text(rejoin.term) +
                      " in term " + text(stored->term));
    const BranchId forced = host.postgres.files.forced_branch;
    const Host &primary = world_.host(rejoin.postgres.port - postgres_port_base);
    if (!std::exchange(host.loss_accepted, false) && forced != no_branch && wal.branch(forced).acknowledged != 0 &&
        wal.shared_until(host.postgres.wal, forced) != 0 && wal.branch(primary.postgres.wal.branch).timeline == rejoin.timeline &&
        !history_includes(wal.history(primary.postgres.wal), wal.branch(forced).timeline))
        world_.unsafe("S16: " + host.name + " discards the commits of its forced failover for " + primary.name + ", which never had them");
    if (rejoin.data_ahead && host.postgres.has_lost_wal())
        return;
    // A copy put back from before its server had won the term of that timeline: it takes that WAL for its own.
    if (rejoin.numbers_shared && (wal.branch(host.postgres.wal.branch).writer == host.index || host.postgres.unexplained))
        return;
    bool begun = false;
    for (BranchId b = 0; b < wal.count(); b++) {
        if (wal.branch(b).timeline != rejoin.timeline || wal.branch(b).by_hand) // its primary was elected
            continue;
        begun = true;
        if (wal.contains({b, UINT64_MAX}, host.postgres.wal))
            world_.unsafe("S10: " + host.name + " wants to throw away WAL up to " +
                          to_string(wal.position(host.postgres.wal)) + ", which is part of its primary's history");
    }
    if (!begun)
        world_.unsafe("S10: " + host.name + " wants to be rewound to timeline " + std::to_string(raw(rejoin.timeline)) +
                      ", which nobody has begun");
}

void Checkers::rejoin_refused(Host &host) {
    if (!world_.forced)
        world_.unsafe("S16: " + host.name + " keeps its data, although every primary was elected with all commits");
}

// What a member held of acknowledged commits it must hold afterwards: others may have counted it.
void Checkers::rewound(Host &host, WalPoint before, WalPoint after) {
    const WalTree &wal = world_.wal;
    for (BranchId b = 0; b < wal.count() && world_.options.synchronous; b++) {
        const WalPoint commit{b, wal.branch(b).acknowledged};
        if (commit.lsn != 0 && wal.contains(before, commit) && !wal.contains(after, commit))
            world_.unsafe("S4: the rewind of " + host.name + " throws away the acknowledged commit at " +
                          to_string(wal.position(commit)));
    }
    statistics.rewinds++;
}

void Checkers::opened(Host &host, bool half_rewound) {
    leases_[static_cast<std::size_t>(host.index)] = long_ago;
    if (half_rewound)
        world_.unsafe("S10: " + host.name + " starts although its data directory is half rewound");
}

void Checkers::flushed(Host &host, WalPoint before, WalPoint after) {
    if (!world_.wal.contains(after, before))
        world_.unsafe("S9: " + host.name + " at " + to_string(world_.wal.position(before)) +
                      " received other WAL up to " + to_string(world_.wal.position(after)));
}

void Checkers::false_claim(Host &host) {
    world_.unsafe("S9: " + host.name + " streams at " + to_string(world_.wal.position(host.postgres.wal)) +
                  ", which its upstream does not have: each of its replies is a false acknowledgement");
}

// ---- commits -------------------------------------------------------------------------------------------------

// The last check has passed.  Without synchronous replication time alone keeps primaries apart, so at
// this very moment no later primary may have passed it.
// S11: a server that was fenced, or never had a lease since its start, stays so until it is given one.
void Checkers::not_fenced(Host &host, const char *what) {
    if (host.now() >= leases_[static_cast<std::size_t>(host.index)])
        world_.unsafe("S11: " + host.name + what + " although it is fenced");
}

void Checkers::begins_write(Host &host) { not_fenced(host, " begins to write"); }

void Checkers::lease_checked(Host &host) {
    not_fenced(host, " lets a commit pass its last check");
    const WalTree &wal = world_.wal;
    const BranchId branch = host.postgres.wal.branch;
    if (newest_writer_ == no_branch || wal.branch(branch).timeline >= wal.branch(newest_writer_).timeline)
        newest_writer_ = branch;
    else if (!world_.options.synchronous)
        world_.unsafe("S3: " + host.name + " still holds the lease of timeline " +
                      std::to_string(raw(wal.branch(branch).timeline)) + " while timeline " +
                      std::to_string(raw(wal.branch(newest_writer_).timeline)) + " acknowledges");
}

void Checkers::acknowledged(Host &host, WalPoint commit) {
    WalTree &wal = world_.wal;
    statistics.acknowledged++;
    const Timeline timeline = wal.branch(commit.branch).timeline;
    for (BranchId b = 0; b < wal.count(); b++) {
        const Branch &later = wal.branch(b);
        if (later.timeline <= timeline || later.by_hand)
            continue;
        // The start of the later branch is what its primary had when it was promoted.
        if (wal.contains({b, later.fork.lsn}, commit))
            statistics.late_answers++;
        else if (world_.options.synchronous)
            world_.unsafe("S2: " + host.name + " acknowledges " + to_string(wal.position(commit)) + " after timeline " +
                          std::to_string(raw(later.timeline)) + " began without it");
        else
            statistics.overlaps++;
    }
    const Stored &stored = stored_[host.id()];
    if (world_.options.synchronous && timeline == timeline_of(stored.term) &&
        !elections_see(stored.configuration, commit))
        world_.unsafe("S7: " + host.name + " acknowledges " + to_string(wal.position(commit)) +
                      ", which fewer than " + std::to_string(stored.configuration.sync.quorum) +
                      " members of the sync set have");
    Branch &branch = wal.branch(commit.branch);
    branch.acknowledged = std::max(branch.acknowledged, commit.lsn);
    if (newest_acknowledger_ == no_branch || timeline > wal.branch(newest_acknowledger_).timeline)
        newest_acknowledger_ = commit.branch;
}

// An ordinary session of a writable server reads all that is visible there.  Whether it may have is judged at
// every later promotion.
void Checkers::seen(WalPoint end) {
    Branch &branch = world_.wal.branch(end.branch);
    branch.seen = std::max(branch.seen, end.lsn);
}

// A primary that a majority answers takes lost standbys out of S, so commits don't wait for them for ever.
// A voter that cannot save keeps the lease running.  But commits may do without a lost standby only by a record that a majority has stored.
void Checkers::waits(Host &host, Time longest) {
    const Options &o = world_.options;
    Time &kept = record_kept_at_[static_cast<std::size_t>(host.index)];
    if (longest > 0 && (world_.copies->full_disks_keep_record(host) || world_.copies->lacks_needed_standby(host)))
        kept = world_.now();
    longest = std::min(longest, world_.now() - kept);
    const Time for_disks = world_.now() < world_.slow_disks_until ? 4 * flushes_per_segment * std::max(2 * o.lease, world_.slow_flush) : 0;
    // A primary that no standby reaches first waits for its probes, and then perhaps for its resignation (L13).
    Time &unreached = unreached_at_[static_cast<std::size_t>(host.index)];
    if (longest > 0 && !host.postgres.has_sync_stream())
        unreached = world_.now();
    const bool is_unfit = longest > 0 && host.driver() && !host.driver()->node().fitness().can_be_promoted();
    const Duration for_verdict = fault_detection_time + (is_unfit ? Settings{}.unfit_timeout : Duration{0});
    const Time for_probes = world_.now() - unreached < longest ? for_verdict.count() : 0;
    if (o.synchronous && o.min_sync_standbys <= 0 && longest > o.time_for_steps() + for_disks + for_probes)
        world_.violation(Outcome::stuck, "L2: a commit on " + host.name + " waits for " + std::to_string(longest / millisecond) +
                                             " ms although the lease runs");
}

// The peer links may have to be dialled again, and who has made its stream anew several times waits longer with the next.
void Checkers::hangs(Host &host, Time since_healed, unsigned remade) {
    const Options &o = world_.options;
    const int answers_due = 4 + (1 << std::min(remade, 3u));
    if (since_healed > 4 * o.lease + answers_due * std::max(3 * o.heartbeat, 500 * millisecond))
        world_.violation(Outcome::stuck, "L2: the WAL stream of " + host.name + " hangs " +
                                             std::to_string(since_healed / millisecond) + " ms after the network has healed");
}

void Checkers::finish(WalPoint survivor) {
    lost_writes(survivor, "the last primary is");
}

} // namespace pg_ha::sim
