// SPDX-License-Identifier: PostgreSQL
//
// The snapshot for people: the same facts for SQL, log and tools, and in words why a failover would
// not be possible now.
#include "node_impl.hpp"
#include "node_rejoin.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

void add_reason_code(MemberStatus &row, const char *code) {
    row.reason_codes += (row.reason_codes.empty() ? "" : ",") + std::string(code);
}

} // namespace

Status Node::Impl::status(Instant at) const {
    Status status;
    status.self = durable.self;
    status.role = role;
    status.term = durable.term;
    status.primary = primary;
    status.primary_lost = primary != NodeId::none && !has_primary(at);
    status.lease_until = lease_until();
    status.silence_tolerated = acts() || promised.length == Duration{0} ? asked_promise() : promised.length;
    status.handing_over = acts() && office->handover.has_value();
    status.awaits_successor = at < election.for_successor.until();
    status.replay_blocks_commits = receives_relay() || replay_blocks_commits(at);
    status.order = told.order;
    status.order.holds = order_stands(at);
    status.configuration = configuration();
    status.configuration_in_force = acts() ? office->record_in_force : primary != NodeId::none;
    status.reason = reason_now(at);
    std::set<NodeId> heard;
    const Lsn primary_lsn = role == Role::primary ? local.position.lsn : following.position;
    for (const Member &member : configuration().members) {
        MemberStatus row;
        row.member = member;
        row.self = member.id == durable.self;
        row.is_primary = member.id == status.primary;
        row.in_sync_set = contains(configuration().sync.set, member.id);
        row.fenced = configuration().is_fenced(member) && !row.is_primary;
        if (row.self) {
            row.report.id = durable.self;
            row.report.incarnation = durable.incarnation;
            row.report.instance = instance;
            row.report.saves = durable.saves;
            row.report.role = role;
            row.report.term = durable.term;
            row.report.local = told_state();
            row.report.reason = status.reason;
            row.report.parameters = settings.parameters;
            row.report.reads_only = settings.reads_only;
            row.report.zone = settings.zone;
            row.report.two_zones = two_zones();
            row.report.links = peers.table.links(configuration(), durable.self, at);
            row.liveness = Liveness::alive;
            row.last_heard = Duration{0};
        } else if (const MemberTable::Row *known = peers.table.find(member.id)) {
            row.report = known->report;
            row.report.saves = known->run.saves;
            row.liveness = liveness(member.id, at);
            row.last_heard = known->heard == long_ago ? Duration{-1} : at - known->heard;
        }
        if (member.kind == MemberKind::data && primary_lsn != Lsn::none && row.report.local.position.lsn != Lsn::none)
            row.lag_bytes = std::max<std::int64_t>(
                0, static_cast<std::int64_t>(raw(primary_lsn)) - static_cast<std::int64_t>(raw(row.report.local.position.lsn)));
        if (row.report.local.position_known && row.liveness == Liveness::alive)
            row.lag_ms = row.report.local.replay_lag_ms;
        if (row.liveness == Liveness::alive)
            heard.insert(member.id);
        if (row.liveness == Liveness::alive && member.kind == MemberKind::data)
            row.fitness = fitness_of(member.id);
        status.members.push_back(std::move(row));
    }
    std::sort(status.members.begin(), status.members.end(),
              [](const MemberStatus &a, const MemberStatus &b) { return a.member.name < b.member.name; });
    mark_former_primaries(status);
    tell_rejoins(status);
    warn_of_parameters(status);
    tell_readers(status);
    for (const MemberStatus &row : status.members)
        status.two_zones |= row.is_primary && row.liveness == Liveness::alive && row.report.two_zones;
    tell_fences(status);
    status.quorum = !configuration().members.empty() && has_majority(configuration(), heard);
    status.failover_reason = failover_obstacle(at);
    status.min_sync_standbys = min_sync_standbys();
    status.failover_possible = status.failover_reason.empty();
    if (status.failover_possible) {
        const Successor first = likely_successor(at);
        status.successor = first.id;
        status.failover_time = status.silence_tolerated + first.fitness.promotion_time;
    }
    return status;
}

// The last report of a primary that has died still claims the role. It has lost it to the winner of a later term.
void Node::Impl::mark_former_primaries(Status &status) const {
    Term newest = Term::none;
    const auto leads = [](const MemberStatus &row) { return row.report.role == Role::primary || row.report.role == Role::promoting; };
    for (const MemberStatus &row : status.members)
        if (leads(row))
            newest = std::max(newest, row.report.term);
    for (MemberStatus &row : status.members) {
        if (row.self || !leads(row) || row.report.term == newest)
            continue;
        row.report.role = Role::deposed;
        row.report.reason = "was elected in term " + std::to_string(raw(row.report.term)) + ", and has not reported since it was replaced";
        row.liveness = std::max(row.liveness, Liveness::suspect);
        row.fitness.reset();
    }
}

// Only the primary knows how far a rejoin is.
void Node::Impl::tell_rejoins(Status &status) const {
    const auto leads = std::find_if(status.members.begin(), status.members.end(),
                                    [](const MemberStatus &row) { return row.is_primary && row.liveness == Liveness::alive; });
    if (leads == status.members.end())
        return;
    const std::vector<RejoinSeen> seen = leads->self ? copies.rejoins : leads->report.rejoins;
    for (const RejoinSeen &rejoin : seen)
        for (MemberStatus &row : status.members)
            if (row.member.id == rejoin.member && (row.liveness != Liveness::alive || is_rejoining(row.report.local))) {
                add_reason_code(row, rejoin.clone ? "recloning" : "rewinding");
                row.report.reason = std::string("is being ") + (rejoin.clone ? "cloned anew" : "rewound") +
                                    (rejoin.total_mb == 0 ? "" : ": " + std::to_string(rejoin.percent) + " % of " + std::to_string(rejoin.total_mb) + " MB");
            }
}

// Who could not follow which other data node, if that is the primary or became it?  Added to what each says itself.
void Node::Impl::warn_of_parameters(Status &status) const {
    for (MemberStatus &row : status.members) {
        std::string warning;
        bool of_primary = false;
        for (const MemberStatus &other : status.members) {
            if (other.member.id == row.member.id || other.member.kind != MemberKind::data ||
                (!configuration().may_lead(other.member) && !other.is_primary))
                continue;
            const std::string why = why_cannot_follow(row.report.parameters, other.report.parameters);
            if (why.empty() || of_primary)
                continue;
            of_primary = other.is_primary;
            warning = (of_primary ? "cannot follow " : "could not follow ") + other.member.name +
                      (of_primary ? "" : " as primary") + ": " + why + ": raise it and restart this server";
        }
        if (row.self) {
            status.alarm = warning;
            status.cannot_follow = of_primary;
        }
        if (warning.empty())
            continue;
        row.report.reason += (row.report.reason.empty() ? "" : "; ") + warning;
        add_reason_code(row, "lower_limits");
    }
}

void Node::Impl::tell_readers(Status &status) const {
    for (MemberStatus &row : status.members)
        if (row.report.reads_only && !row.is_primary) {
            add_reason_code(row, "read_replica");
            row.report.reason += std::string(row.report.reason.empty() ? "" : "; ") + "read replica: pg_ha.voter is off" +
                                 (row.member.voter ? ", but it keeps its vote until there are enough other voters" : "");
        }
}

// Before all else: it is why the server answers nobody.
void Node::Impl::tell_fences(Status &status) const {
    for (MemberStatus &row : status.members) {
        if (!row.fenced)
            continue;
        const std::string &why = configuration().fences.at(row.member.name);
        row.report.reason = "fenced by an operator" + (why.empty() ? "" : " (" + why + ")") +
                            (row.report.reason.empty() ? "" : "; " + row.report.reason);
        if (row.self)
            status.reason = row.report.reason;
    }
}

// Such a member lives, and can neither vote nor be elected.
bool Node::Impl::cannot_save(const Member &member, Instant at) const {
    if (member.id == durable.self)
        return saves.doubtful || health.data_directory_fails;
    const MemberTable::Row *row = peers.table.find(member.id);
    return row && row->report.cannot_save && liveness(member.id, at) == Liveness::alive;
}

// Would the voters that this node hears elect another primary if the present one died now?
std::string Node::Impl::failover_obstacle(Instant at) const {
    if (role == Role::passive)
        return "no cluster yet: run SELECT ha_bootstrap() on the first server";
    if (role == Role::joining)
        return reason.empty() ? "this node waits to be admitted" : reason;
    const bool silent = primary == NodeId::none || (!acts() && (promised.over || at >= promised.until));
    if (configuration().paused && role == Role::primary && office->fenced_noted) { // ha_resume() needs the lease
        const std::string missing = missing_voters(at);
        return "elections are paused, and the primary has no majority of the voters: start or reconnect " + (missing.empty() ? "them" : missing);
    }
    if (configuration().paused && !silent)
        return "elections are paused: run SELECT ha_resume() on the primary to resume them";
    if (configuration().paused) {
        const std::string why_not = obstacle_to(StandByOrder{}, at);
        return "elections are paused and there is no primary: " +
               (why_not.empty() ? "SELECT ha_failover() promotes this server" : why_not);
    }
    if (primary == NodeId::none || (!has_primary(at) && would_harm_data(health.own)))
        return why_no_primary(at);
    if (configuration().voter_count() < 3)
        return std::string("automatic failover needs three voters, there ") +
               (configuration().voter_count() == 1 ? "is 1" : "are 2") + ": add a server or a witness" +
               (silent ? way_on_alone(at, "") : "");
    std::map<NodeId, Position> able; // who could vote, with the WAL that it has
    std::string missing;
    Position best;         // of those who could stand
    bool somebody = false; // among them one that may lead for good
    for (const Member &member : configuration().members) {
        if (!member.voter || member.id == primary)
            continue;
        const bool self = member.id == durable.self;
        const MemberTable::Row *row = peers.table.find(member.id);
        const LocalState &state = self ? local : row ? row->report.local
                                                     : LocalState{};
        const bool alive = self || (liveness(member.id, at) == Liveness::alive && !row->has_gone());
        const bool witness = member.kind == MemberKind::witness;
        if (!alive || cannot_save(member, at) || wal_is_damaged(state) || (!witness && !(state.position_known && state.in_recovery))) {
            missing += (missing.empty() ? "" : ", ") + member.name +
                       (!alive ? " (not reachable)" : cannot_save(member, at) ? " (cannot write its state file)"
                                                  : is_rejoining(state)       ? " (rejoining)"
                                                  : wal_is_damaged(state)     ? " (damaged WAL)"
                                                                              : " (not ready)");
            continue;
        }
        const bool only_votes = witness || configuration().out_of_play(member);
        able[member.id] = only_votes ? Position{} : state.position;
        if (only_votes || !state.streaming)
            continue;
        best = std::max(best, state.position);
        somebody |= configuration().may_lead(member);
    }
    std::set<NodeId> would_vote;
    for (const auto &[id, position] : able)
        if (position <= best || best == Position{})
            would_vote.insert(id);
        else // it streams nothing and yet has more: it would refuse everybody, and can't lead
            missing += (missing.empty() ? "" : ", ") + name_of(id) + " (has diverged WAL)";
    if (!has_majority(configuration(), would_vote))
        return "not enough voters without the primary: missing " + missing;
    if (!wins_election(configuration(), would_vote))
        return "no other node is sure to have every commit: " + outside_sync_set(would_vote);
    if (!somebody)
        return "no voter that may become primary receives WAL";
    const auto standbys = std::ranges::count_if(able, [](const auto &voter) { return voter.second != Position{}; });
    if (const Fitness fitness = acts() || peers.table.find(primary) ? fitness_of(primary) : Fitness{};
        !fitness.can_serve && !successor_could_commit(fitness, static_cast<std::size_t>(standbys)))
        return name_of(primary) + " cannot serve clients, and min_sync_standbys would make a successor's commits wait for it: lower that setting";
    return why_no_fit_successor(at);
}

// Whom an election lacks, among those whom this node hears; empty: it can be held.
std::string Node::Impl::lacks_for_election(Instant at) const {
    if (passed_over())
        return "there is no primary: an operator has made another server the primary of term " + std::to_string(raw(durable.term)) +
               "; if it is permanently lost, run SELECT ha_failover(accept_data_loss => true) here";
    std::set<NodeId> able;
    bool somebody = settings.kind == MemberKind::data && (may_lead() || may_stand()); // who may lead
    std::string ruled_out, unfit, harmful;
    bool intact_can_win = false;
    bool promotable = false;
    for (const Member &member : configuration().members) {
        const bool self = member.id == durable.self;
        const MemberTable::Row *row = peers.table.find(member.id);
        const LocalState &state = self ? local : row ? row->report.local
                                                     : LocalState{};
        const bool data = member.kind == MemberKind::data;
        if ((!self && (!row || liveness(member.id, at) != Liveness::alive)) || cannot_save(member, at) || (data && !(state.position_known && state.in_recovery)))
            continue;
        able.insert(member.id);
        somebody |= data && !self && configuration().may_lead(member);
        if (!data)
            continue;
        ruled_out += (ruled_out.empty() ? "" : ", ") + member.name;
        const Fitness fitness = fitness_of(member.id);
        if (would_harm_data(fitness))
            harmful = member.name;
        intact_can_win |= fitness.candidacy != Candidacy::impossible && member.voter && configuration().may_lead(member) &&
                          state.position.timeline >= local.position.timeline;
        if (fitness.candidacy == Candidacy::impossible)
            unfit += (unfit.empty() ? "" : "; ") + member.name + " " + fitness.detail;
        else
            promotable |= member.voter;
    }
    const bool enough_voters = has_majority(configuration(), able);
    const std::string fence = configuration().fences.empty() ? "" : "a fence or ";
    if (const std::string obstacle = wal_obstacle(able, at); enough_voters && !obstacle.empty())
        return "there is no primary: " + obstacle;
    if (enough_voters && !verdict_is_overridden() && !harmful.empty() && !intact_can_win)
        return "there is no primary: start an intact server, or accept harm to data with SELECT ha_failover(accept_data_loss => true) " +
               (would_harm_data(health.own) ? "here" : "on " + harmful) + ": " + unfit;
    if (enough_voters && !promotable && !unfit.empty() && !votes_alone())
        return "there is no primary: no reachable voter can be promoted: " + unfit;
    if (enough_voters && wins_election(configuration(), able))
        return somebody ? "" : "there is no primary: no reachable member may be promoted, because of " + fence + "failover_priority 0: " + ruled_out;
    std::string missing;
    for (const Member &member : configuration().members)
        if (!able.contains(member.id) && (enough_voters ? contains(configuration().sync.set, member.id) : member.voter))
            missing += (missing.empty() ? "" : ", ") + member.name +
                       (cannot_save(member, at) ? " (cannot write its state file)" : member.id == durable.self ? " (replaying its local WAL)"
                                                                                                               : "");
    return (enough_voters ? "there is no primary: no reachable member is sure to have every commit: missing "
                          : "there is no primary, and no majority of the voters: missing ") +
           (missing.empty() ? "members that were removed" : missing) + way_on_alone(at, "");
}

// `reason` is of the last decision; of a silence that leads to none people are told, too.
std::string Node::Impl::reason_now(Instant at) const {
    if (is_rejoining(local))
        return rejoining_fitness().detail;
    if (role == Role::primary && office->fenced_noted)
        return reason + way_on_alone(at, "restart this server, wait for one lease, then ");
    if (role == Role::primary && !asked_everybody())
        return waits_to_resume;
    if (role == Role::standby && local.opening)
        return "PostgreSQL is still being promoted for an earlier term: this node starts no election until that ends";
    if (role == Role::standby && primary != NodeId::none && (promised.over || at >= promised.until))
        if (const std::string way_on = way_on_alone(at, ""); !way_on.empty())
            return "there is no primary: " + name_of(primary) + " is unreachable" + way_on;
    if (role == Role::standby && !has_primary(at) && !told.waits.empty())
        return told.waits;
    if (role == Role::standby && wal_is_damaged(local) && following.gate_open)
        return damage_text() + ": fetches it again from " + name_of(primary);
    return reason;
}

// Fewer than three voters elect nobody when one of them is gone: only a person can go on, and know whether it is.
std::string Node::Impl::way_on_alone(Instant at, const std::string &before_that) const {
    const std::string gone = missing_voters(at);
    if (settings.kind == MemberKind::witness || configuration().voter_count() >= 3 || gone.empty())
        return "";
    return "; if " + gone + " is permanently lost, " + before_that + "run SELECT ha_failover(accept_data_loss => true) here";
}

// Is an election under way, or what does it lack?
std::string Node::Impl::why_no_primary(Instant at) const {
    const std::string lack = lacks_for_election(at);
    return lack.empty() ? "there is no primary at the moment" : lack;
}

// For people.  A primary that died with the majority stays that of its term, since nobody wins a vote that would end it.  They
// are told of none once an election is overdue by a lease.
bool Node::Impl::has_primary(Instant at) const {
    if (primary == NodeId::none || primary == durable.self || at < promised.until + lease())
        return primary != NodeId::none;
    const MemberTable::Row *row = peers.table.find(primary);
    return row && liveness(primary, at) != Liveness::unreachable && row->report.role == Role::primary;
}

// A standby that can do nothing but wait says for whom: to people, to the log, to the others.
void Node::Impl::note_waits() {
    if (now - peers.heartbeat_due > heartbeat_interval())
        return; // this process stood still: what the others said meanwhile is still to be read
    std::string lack;
    if (role == Role::standby && !has_primary(now) && now >= started + lease())
        lack = configuration().paused && primary != NodeId::none ? failover_obstacle(now) : lacks_for_election(now);
    const std::string waits = lack.empty() ? "" : "waits: " + lack;
    if (waits == told.waits)
        return;
    if (waits.empty() && told.waits_in == durable.term && has_primary(now)) // a new one is told of anyway
        note("primary_heard", name_of(primary) + " is reachable again, and is still the primary");
    told.waits = waits;
    told.waits_in = durable.term;
    if (!waits.empty())
        note("no_primary", waits);
}

// Which standbys would have to catch up, so that a majority without the primary can know every commit.
std::string Node::Impl::outside_sync_set(const std::set<NodeId> &would_vote) const {
    std::string counted, behind;
    for (const Member &member : configuration().members) {
        const bool in_set = contains(configuration().sync.set, member.id);
        if (in_set)
            counted += (counted.empty() ? "" : ", ") + member.name;
        if (member.voter && member.kind == MemberKind::data && !(in_set && would_vote.contains(member.id)) &&
            member.id != primary)
            behind += (behind.empty() ? "" : ", ") + member.name;
    }
    return "the sync set is " + counted + "; " + (behind.empty() ? "a standby" : behind) +
           " must stream and catch up first";
}

} // namespace pg_ha
