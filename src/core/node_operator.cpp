// SPDX-License-Identifier: PostgreSQL
//
// What operators ask of a cluster that works: hand over to another server, no elections for a while,
// forget a member that is gone for good.
//
// Decides when that may be asked for, and carries it out by the ways there are: a switchover is a fence,
// a wait, a resignation and an election; the others are steps of the configuration.  It must never end a
// primary before its successor has all its WAL, and whatever goes wrong before leaves the primary as it was.
#include "node_impl.hpp"
#include "service.hpp"

#include <algorithm>

namespace pg_ha {

using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {
constexpr int leases_between_handovers = 10;           // each attempt may cost as much as a switchover that is given up
constexpr unsigned doublings_at_most = 5;              // of the time between them
constexpr Duration wait_for_votes = milliseconds(250); // that of the old primary may be needed
constexpr std::uint64_t near_bytes = 16 << 20;         // one WAL segment
} // namespace

std::string Node::Impl::obstacle(const Command &command, Instant at) const {
    if (acts() && saves.doubtful && !std::holds_alternative<Switchover>(command))
        return "its state file cannot be written";
    return std::visit([&](const auto &asked) { return obstacle_to(asked, at); }, command);
}

std::string Node::Impl::obstacle_to_lead(Instant at) const {
    if (role != Role::primary)
        return "this node is not the primary";
    if (office->handover)
        return "a switchover to " + name_of(office->handover->successor()) + " is under way";
    if (office->lease_until <= at)
        return "the primary is fenced: " + reason;
    return "";
}

// Empty: this member could take over now.
std::string Node::Impl::cannot_succeed(const Member &member, Instant at) const {
    const MemberTable::Row *row = peers.table.find(member.id);
    if (member.id == durable.self)
        return "is the primary already";
    if (member.kind == MemberKind::witness)
        return "is a witness and has no data";
    if (row && row->report.reads_only)
        return "is a read replica: pg_ha.voter is off there";
    if (configuration().is_fenced(member))
        return "is fenced by an operator";
    if (!member.voter)
        return "is not a voter yet";
    if (member.priority == 0)
        return "has failover_priority 0";
    if (!row || liveness(member.id, at) != Liveness::alive || !answers(member.id))
        return "is unreachable";
    if (row->report.cannot_save)
        return "cannot write its state file";
    const LocalState &theirs = row->report.local;
    if (row->report.role != Role::standby || row->report.term != durable.term || !theirs.streaming ||
        theirs.position.timeline != local.position.timeline)
        return "does not stream from this server";
    if (raw(theirs.position.lsn) + near_bytes < raw(local.position.lsn))
        return "lags " + std::to_string(raw(local.position.lsn) - raw(theirs.position.lsn)) + " bytes behind";
    if (fitness_of(member.id).has(Defect::replay_paused))
        return "has paused replay: run SELECT pg_wal_replay_resume() there";
    if (raw(theirs.replayed) + near_bytes < raw(local.position.lsn))
        return "has " + std::to_string(raw(local.position.lsn) - raw(theirs.replayed)) + " bytes of WAL to replay";
    if (wal_is_damaged(theirs))
        return "has damaged WAL";
    if (!theirs.promotable)
        return "has not reached a consistent state";
    const Fitness own = local.promotable ? health.own : as_unreachable(health.own); // a smart stop refuses new clients
    if (const Fitness fitness = fitness_of(member.id); !may_replace(fitness, own))
        return fitness.detail;
    if (configuration().synchronous && !contains(configuration().sync.set, member.id))
        return "is not in the sync set yet";
    if (const std::string why = why_cannot_follow(settings.parameters, row->report.parameters); !why.empty())
        return "could not be followed by this server: " + why;
    return "";
}

std::string Node::Impl::nobody_can_succeed(Instant at) const {
    std::string all;
    for (const Member &member : configuration().members)
        if (member.id != durable.self)
            all += (all.empty() ? "" : ", ") + member.name + " " + cannot_succeed(member, at);
    return all.empty() ? "there is no other server" : all;
}

NodeId Node::Impl::best_successor(Instant at, NodeId rather_not) const {
    std::vector<Successor> able;
    for (const Member &member : configuration().members)
        if (cannot_succeed(member, at).empty())
            able.push_back(as_successor(member.id));
    if (able.size() > 1)
        std::erase_if(able, [rather_not](const Successor &successor) { return successor.id == rather_not; });
    return able.empty() ? NodeId::none : first_of(able)->id;
}

std::string Node::Impl::obstacle_to(const Switchover &command, Instant at) const {
    if (std::string own = obstacle_to_lead(at); !own.empty())
        return own;
    if (command.target != NodeId::none) {
        const Member *target = configuration().find(command.target);
        const std::string why = target ? cannot_succeed(*target, at) : "is not a member";
        if (!why.empty())
            return name_of(command.target) + " " + why;
    } else if (best_successor(at) == NodeId::none) {
        return nobody_can_succeed(at);
    }
    std::set<NodeId> here; // without this node: it restarts, which may take long; nor those on another timeline, which may be rewound
    for (const Member &member : configuration().members)
        if (member.id != durable.self && liveness(member.id, at) == Liveness::alive &&
            (member.kind == MemberKind::witness || peers.table.find(member.id)->report.local.position.timeline == local.position.timeline))
            here.insert(member.id);
    return wins_election(configuration(), here) ? "" : "not enough voters besides this server follow it to elect a successor";
}

std::string Node::Impl::obstacle_to(const SetPaused &, Instant at) const { return obstacle_to_lead(at); }

std::string Node::Impl::obstacle_to(const RemoveMember &command, Instant at) const {
    if (std::string own = obstacle_to_lead(at); !own.empty())
        return own;
    const Member *member = configuration().find(command.member);
    if (!member)
        return "no member has that identity";
    if (member->id == durable.self)
        return member->name + " is the primary: switch over first";
    if (liveness(member->id, at) != Liveness::unreachable || at < started + lease())
        return member->name + " was reachable a moment ago, and would join again: stop it first, and wait one lease";
    return commits_need(*member);
}

std::string Node::Impl::commits_need(const Member &member) const {
    const SyncRule &sync = configuration().sync;
    if (contains(sync.set, member.id) && sync.set.size() <= min_sync_standbys() + 1u)
        return "commits wait for " + member.name + ", because min_sync_standbys = " + std::to_string(min_sync_standbys()) +
               ": first run pg_hactl set min_sync_standbys=" + std::to_string(sync.set.size() - 2);
    return "";
}

// Without the sync set the primary alone may have the commits.  That is no obstacle, since it is none either when a
// standby is stopped; min_sync_standbys forbids both.
std::string Node::Impl::obstacle_to(const FenceWanted &wanted, Instant at) const {
    if (std::string own = obstacle_to_lead(at); !own.empty())
        return own;
    const Member *member = configuration().find(wanted.member);
    if (!member && !configuration().fences.contains(wanted.member))
        return "no member is called " + wanted.member;
    if (!wanted.reason)
        return "";
    if (!member)
        return wanted.member + " is not a member at the moment";
    if (member->id == durable.self)
        return member->name + " is the primary: switch over first";
    if (member->kind == MemberKind::witness)
        return member->name + " is a witness, which has no data";
    const std::vector<NodeId> &set = configuration().sync.set;
    const auto stay = std::ranges::count_if(set, [&](NodeId id) {
        return id == durable.self || (id != member->id && peers.connected.contains(id) && liveness(id, at) == Liveness::alive);
    });
    if (contains(set, member->id) && static_cast<unsigned>(stay) < min_sync_standbys() + 1u && static_cast<std::size_t>(stay) + 1 < set.size())
        return "another standby is unresponsive, and commits depend on " + member->name + ": try again when that standby is back";
    return commits_need(*member);
}

std::string Node::Impl::obstacle_to(const StandByOrder &, Instant at) const {
    if (!configuration().paused)
        return "elections are not paused: a primary is elected automatically";
    if (!promised.over && at < promised.until && primary != NodeId::none)
        return "this node had contact with " + name_of(primary) + " less than one lease ago";
    if (role != Role::standby || !is_voter() || settings.kind != MemberKind::data)
        return "this node may not become the primary";
    if (passed_over())
        return "an operator has made another server the primary; if it is permanently lost, run SELECT ha_failover(accept_data_loss => true) here";
    if (wal_is_damaged(local))
        return damage_text();
    if (!local.position_known || !local.promotable)
        return "this node has not replayed its own WAL";
    if (local.opening)
        return "this node is still being promoted for an earlier term: try again in a moment";
    if (lags(local.position))
        return "this node is more than max_lag_on_failover behind the last primary";
    if (out_of_play())
        return "this node is fenced by an operator";
    const auto could_lead = [&](const Member &member) {
        const MemberTable::Row *row = peers.table.find(member.id);
        return member.id != durable.self && member.voter && configuration().may_lead(member) && row && liveness(member.id, at) == Liveness::alive &&
               row->report.local.position_known && row->report.local.position >= local.position;
    };
    if (settings.priority == 0 && !stands_in(at) && std::ranges::any_of(configuration().members, could_lead))
        return "this node has failover_priority 0, and no WAL that others lack";
    std::set<NodeId> able{durable.self};
    for (const Member &member : configuration().members) {
        const MemberTable::Row *row = peers.table.find(member.id);
        if (member.id == durable.self || !row || liveness(member.id, at) != Liveness::alive)
            continue;
        if (member.voter && member.kind == MemberKind::data && row->report.local.position_known && row->report.local.position > local.position &&
            !configuration().out_of_play(member) && fitness_of(member.id).can_be_promoted())
            return member.name + " has more WAL: call it there";
        able.insert(member.id);
    }
    return wins_election(configuration(), able) ? "" : "not enough voters are reachable for an election";
}

void Node::Impl::obey(const Command &command) {
    if (const std::string why = obstacle(command, now); !why.empty()) {
        trace("an operator's command is refused: " + why);
        out.push_back(Answered{why});
        return;
    }
    if (const auto *switchover = std::get_if<Switchover>(&command)) {
        begin_handover(switchover->target != NodeId::none ? switchover->target : best_successor(now), "at an operator's request");
    } else if (const auto *pause = std::get_if<SetPaused>(&command)) {
        office->wishes.pause = pause->paused;
        advance_configuration();
    } else if (const auto *removal = std::get_if<RemoveMember>(&command)) {
        office->wishes.removals.insert(removal->member);
        advance_configuration();
    } else if (const auto *fence = std::get_if<FenceWanted>(&command)) {
        std::erase_if(office->wishes.fences, [&](const FenceWanted &other) { return other.member == fence->member; });
        office->wishes.fences.push_back(*fence);
        advance_configuration();
    } else if (const auto *settings = std::get_if<SettingsWanted>(&command)) {
        want_settings(*settings);
    } else if (std::holds_alternative<AcceptRejoin>(command)) {
        accept_rejoin();
    } else {
        told.order = {true, "", NodeId::none};
        election.ordered_until = now + order_holds;
        election.ballots_lost = 0;
        election.due = now;
    }
    out.push_back(Answered{}); // after what had to be saved for it
}

void Node::Impl::begin_handover(NodeId to, const std::string &why) {
    // After a cancellation, a stopped stream needs a new login. A primary that serves no clients may accept none.
    const bool accepts_logins = health.own.can_serve && local.promotable;
    std::set<NodeId> rivals;
    for (const Member &member : configuration().members)
        if (accepts_logins && member.voter && member.kind == MemberKind::data && member.id != to && answers(member.id))
            rivals.insert(member.id);
    const Duration flush = slowest_flush(configuration(), peers.table, saves.flush_time.recent(now), now);
    office->handover.emplace(to, rivals, flush, why, now);
    reason = "switching over to " + name_of(to) + " " + why + ": commits wait";
    note("switchover", reason);
    update_lease();
    ask_successor();
}

void Node::Impl::ask_successor() {
    for (const NodeId member : office->handover->poll(now)) {
        asked(member);
        send(member, make_heartbeat(member, true));
    }
}

// Nothing is acknowledged since the handover began, and the term ends by its own primary's word.  Open transactions
// write on; what the successor lacks of that is no commit, and this node is rewound for it.
void Node::Impl::consider_handover() {
    const bool has_resigned = role == Role::deposed && now < election.for_successor.until();
    if (!has_resigned && !(acts() && office->handover))
        return;
    std::set<NodeId> others;
    for (const Member &member : configuration().members)
        if (member.id != durable.self && peers.connected.contains(member.id) &&
            liveness(member.id, now) != Liveness::unreachable)
            others.insert(member.id);
    if (has_resigned) {
        // This node may be ahead of every candidate, and can be elected itself only after its restart.
        if (!wins_election(configuration(), others))
            election.for_successor.end(now);
        return;
    }
    const NodeId successor = office->handover->successor();
    if (!others.contains(successor) || peers.table.find(successor)->report.role != Role::standby)
        return give_up_handover("it is unreachable");
    if (const Fitness fitness = fitness_of(successor); fitness.candidacy == Candidacy::impossible)
        return give_up_handover("it " + fitness.detail);
    if (!wins_election(configuration(), others))
        return give_up_handover("too few voters are reachable to elect it");
    if (!office->handover->advance(state_of(successor), others, now)) {
        if (office->handover->is_overdue(now))
            give_up_handover(office->handover->delay(configuration()));
        return;
    }
    send_members(Resign{false, successor});
    send(successor, StandNow{});
    step_down("switched over to " + name_of(successor) + " " + office->handover->why());
    demotion.due = now + wait_for_votes;
    const Duration flush = slowest_flush(configuration(), peers.table, Duration{0}, now);
    election.for_successor.begin(successor, durable.term, lease(), flush, now);
}

void Node::Impl::give_up_handover(const std::string &why) {
    if (must_resign())
        return resign();
    reason = "switchover to " + name_of(office->handover->successor()) + " canceled, " + why +
             ": this node remains the primary";
    office->handover.reset();
    peers.heartbeat_due = now; // stopped streams resume with the next heartbeat
    note("switchover_given_up", reason);
    update_lease();
}

// Who has priority 0 and leads all the same, because nobody else had its WAL, or an operator forced it or has changed the
// setting since, does so until another can.  One that never has replayed all, because of a long query, say, shall not cost
// commits a wait again and again: ever more seldom, and with another one first if there is one.
void Node::Impl::hand_over_unasked(const std::string &why) {
    if (configuration().paused || !obstacle(Switchover{}, now).empty())
        return;
    office->stand_in.due = now + leases_between_handovers * lease() * (1 << std::min(office->stand_in.begun++, doublings_at_most));
    office->stand_in.last = best_successor(now, office->stand_in.last);
    begin_handover(office->stand_in.last, why);
}

// What it compared was up to a heartbeat old.  An election later, when nobody waits for it any more, would surprise.
void Node::Impl::end_order(const std::string &why, NodeId ahead) {
    told.order = {false, why, ahead};
    election.ordered_until = long_ago;
    note("order_ended", "the election that an operator requested has ended: " + why);
}

// A candidate that gives way has used up its term: to ask for that one would cost a ballot.
void Node::Impl::stand_now(Term of_sender) {
    if (role == Role::standby && of_sender > durable.term)
        adopt_term(of_sender);
    if (role == Role::standby && !campaign.ballot && may_stand()) {
        election.due = now;
        election.invited_until = now + lease();
    }
}

} // namespace pg_ha
