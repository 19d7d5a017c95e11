// SPDX-License-Identifier: PostgreSQL
//
// How a node uses the verdicts of fitness.hpp: it judges itself, lets a better candidate go first, and predicts the
// next failover.
#include "node_impl.hpp"
#include "node_rejoin.hpp"
#include "service.hpp"

namespace pg_ha {

namespace {

using std::chrono::seconds;

// An unfit or slow member lets a better candidate try for this long at most.
constexpr int leases_for_better_candidate = 5;

constexpr Duration promotion_stall_timeout = seconds(3);
constexpr unsigned stall_timeout_doublings_max = 4;

// Each is part of every start or failover, or has events of its own.
constexpr DefectSet defects_without_event = bit_of(Defect::not_ready) | bit_of(Defect::promotion_failed) |
                                            bit_of(Defect::wal_damaged) | bit_of(Defect::state_file_failed) |
                                            bit_of(Defect::lacks_slots);

} // namespace

// ---- this node's verdict ------------------------------------------------------------------------------

void Node::Impl::judge_self(const Probes &probes, ReplayProgress replay) {
    if (settings.kind == MemberKind::witness)
        return;
    if (is_rejoining(local)) {
        health.own = rejoining_fitness();
        return;
    }
    FitnessEvidence evidence = evidence_from(local, probes);
    replay.backlog = std::max(replay.backlog, evidence.replay.backlog);
    evidence.replay = replay;
    evidence.may_lead = may_lead();
    evidence.was_last_primary = configuration().recorded_by == durable.self;
    evidence.state_file_failed = saves.doubtful;
    evidence.low_limits = why_cannot_follow(settings.parameters, following.limits);
    // The state file names the timeline that this node was last elected for, so a restart does not clear this.
    evidence.promotion_failed = evidence.ready && !acts() && local.position.timeline < durable.writes_on &&
                                durable.writes_on <= timeline_of(durable.term);

    const bool disk_hangs = std::ranges::count(probes.findings, Defect::disk_hangs, &Finding::defect) > 0 &&
                            (probes.ignored & bit_of(Defect::disk_hangs)) == 0;
    health.disk_hangs_since = disk_hangs ? std::min(health.disk_hangs_since, now) : never;
    health.data_directory_fails = probes.data_directory_fails;
    health.keeps_slots = probes.keeps_slots;
    evidence.disk_timed_out = disk_timed_out();

    health.connections.clear();
    for (const ConnectionProbe &probe : probes.connections)
        if (probe.member == durable.self)
            evidence.answers_itself = probe.answered;
        else if (health.connections.size() < connection_probes_max)
            health.connections.push_back(probe);
    count_peers_probes(evidence);

    health.own = assess(evidence);
    report_defects();
    watch_primary();
}

bool Node::Impl::disk_timed_out() const {
    return health.disk_hangs_since != never && settings.disk_timeout > Duration{0} &&
           now - health.disk_hangs_since >= settings.disk_timeout;
}

void Node::Impl::count_peers_probes(FitnessEvidence &evidence) const {
    for (const Member &member : configuration().members) {
        const MemberTable::Row *row = peers.table.find(member.id);
        if (!row)
            continue;
        const auto probe = std::ranges::find(row->report.connections, durable.self, &ConnectionProbe::member);
        if (probe == row->report.connections.end() || liveness(member.id, now) != Liveness::alive)
            continue;
        if (probe->answered)
            evidence.peers_answered++;
        else if (now >= started + lease()) // an earlier report may be of the time when this server was down
            evidence.peers_unanswered++;
    }
}

// One event for each new defect, and one when all have been gone for a lease, so that flapping fills no log.
void Node::Impl::report_defects() {
    const DefectSet defects = health.own.defects & ~defects_without_event;
    if (defects != 0)
        health.defect_seen = now;
    if ((defects & ~health.reported) != 0) {
        health.reported |= defects;
        note("unfit", "this server " + health.own.detail + " (" + defect_codes(health.own) + ")");
    } else if (health.reported != 0 && now - health.defect_seen >= lease()) {
        note("fit", "resolved: " + defect_codes({.defects = std::exchange(health.reported, 0)}));
    }
}

// The member must be this node or have a row.
Fitness Node::Impl::fitness_of(NodeId id) const {
    return id == durable.self ? health.own : verdict_in(peers.table.find(id)->report);
}

// ---- elections ----------------------------------------------------------------------------------------

// The member must be this node, or be in the Raft configuration and have a row.
Successor Node::Impl::as_successor(NodeId id) const {
    const unsigned priority = id == durable.self ? settings.priority : configuration().find(id)->priority;
    return {id, priority, fitness_of(id), state_of(id).position, acts() ? state_of(id).replayed : Lsn::none};
}

// In maintenance mode, no rival would start an election.
bool Node::Impl::awaits_rival_with_fewer_defects() const {
    const Successor own = as_successor(durable.self);
    return !configuration().paused && std::ranges::any_of(configuration().members, [&](const Member &member) {
        return is_rival(member) && is_worth_waiting_for(as_successor(member.id), own);
    });
}

// Of the voters that are better candidates than this node, the one that would open soonest and has, or can fetch,
// this node's WAL. Null if there is none.
const Member *Node::Impl::best_fit_rival() const {
    const Member *best = nullptr;
    for (const Member &member : configuration().members) {
        if (!is_rival(member) || !is_better_candidate(fitness_of(member.id), health.own) ||
            state_of(member.id).position.timeline < local.position.timeline)
            continue;
        if (!best || fitness_of(member.id).promotion_time < fitness_of(best->id).promotion_time)
            best = &member;
    }
    return best;
}

// No other node can replace the only voter, and an operator's choice overrides the verdict.
bool Node::Impl::verdict_is_overridden() const {
    return votes_alone() || now < election.ordered_until || stands_for_its_timeline() || planted(Bug::verdict_ignored);
}

// Until then a node that is unfit, slow or has more defects leaves the election to others.
Instant Node::Impl::defers_until() const {
    if (verdict_is_overridden() || now < election.invited_until)
        return long_ago;
    if (now < election.primary_returns_until)
        return election.primary_returns_until;
    if (now < election.for_successor.until() && !planted(Bug::successor_not_awaited))
        return election.for_successor.until();
    if (now < election.receiver_wins_until && !health.own.can_be_promoted())
        return election.receiver_wins_until;
    const Duration longest = leases_for_better_candidate * lease();
    if (lacks_wal_of_predecessor())
        return primary_lost_at() + longest;
    const Member *rival = best_fit_rival();
    if (!health.own.can_be_promoted())
        return primary_lost_at() + (rival ? longest : lease());
    Instant until = long_ago;
    if (rival && opens_much_sooner(fitness_of(rival->id), health.own))
        until = primary_lost_at() + (health.own.promotion_time - fitness_of(rival->id).promotion_time);
    // Long enough for the rival's second ballot, as the voters' hold-offs may outlast its first.
    if (awaits_rival_with_fewer_defects())
        until = std::max({until, primary_lost_at() + lease() + 2 * vote_wait(), election.receiver_wins_until});
    return std::min(until, primary_lost_at() + longest);
}

// Giving up early helps only if another member can take over. A slow host gets more time at each attempt.
Duration Node::Impl::stall_timeout() const {
    if (votes_alone() || !best_fit_rival() || planted(Bug::verdict_ignored))
        return Promote{}.stall_timeout;
    return promotion_stall_timeout * (1 << std::min(election.failures, stall_timeout_doublings_max)) +
           flushes_per_segment * saves.flush_time.recent(now);
}

// The winner still has much to replay, and a member without a backlog has come back, such as the old primary.
void Node::Impl::consider_faster_rival() {
    if (role != Role::promoting || local.opening || election.failures > 0 || votes_alone() || configuration().paused)
        return;
    const Member *rival = best_fit_rival();
    if (!rival)
        return;
    Fitness theirs = fitness_of(rival->id);
    theirs.promotion_time += lease(); // for another election
    if (!opens_much_sooner(theirs, health.own))
        return;
    promotion_failed({rival->name + " will open sooner"});
    election.stands_again_at = now + lease(); // or a candidate that is behind would invite this node again
}

// False if commits would only wait for this standby until it is dropped from the sync set.
bool Node::Impl::can_switch_timeline(NodeId id) const {
    const Fitness fitness = fitness_of(id);
    return !fitness.has(Defect::postmaster_hangs) && !fitness.has(Defect::replay_stalled);
}

// ---- the next failover --------------------------------------------------------------------------------

// The voters that receive WAL and may become the primary, fit or not.
std::vector<const Member *> Node::Impl::possible_successors(Instant at) const {
    std::vector<const Member *> found;
    for (const Member &member : configuration().members) {
        const bool alive = member.id == durable.self || liveness(member.id, at) == Liveness::alive;
        if (alive && member.voter && member.id != primary && member.kind == MemberKind::data &&
            configuration().may_lead(member) && state_of(member.id).streaming)
            found.push_back(&member);
    }
    return found;
}

// Empty if one of them is fit.
std::string Node::Impl::why_no_fit_successor(Instant at) const {
    std::string reasons, way_out;
    for (const Member *member : possible_successors(at)) {
        const Fitness fitness = fitness_of(member->id);
        const Position theirs = state_of(member->id).position;
        const bool is_behind = role == Role::primary ? lags_behind_own_wal(theirs) : lags(theirs);
        if ((fitness.can_be_promoted() && !is_behind) || planted(Bug::unfit_successor_counted))
            return "";
        if (would_harm_data(fitness))
            way_out = ", and only a forced failover promotes " + member->name;
        reasons += (reasons.empty() ? "" : "; ") + member->name + " " +
                   (is_behind ? "is more than max_lag_on_failover behind" : fitness.detail);
    }
    return "no standby is fit to be promoted" + way_out + ": " + reasons;
}

Successor Node::Impl::likely_successor(Instant at) const {
    std::vector<Successor> successors;
    for (const Member *member : possible_successors(at))
        successors.push_back(as_successor(member->id));
    return successors.empty() ? Successor{} : *first_of(successors);
}

} // namespace pg_ha
