// SPDX-License-Identifier: PostgreSQL
//
// A primary that serves no clients tries one short switchover, and then resigns. The ordinary election replaces it.
//
// The resignation must need neither its disk, nor its WAL streams, nor a standby's WAL replay. The primary must never
// resign unless the other members can elect a better one.
#include "node_impl.hpp"
#include "service.hpp"

namespace pg_ha {

namespace {

// A switchover also keeps the commits that were made with synchronous_commit = off.
constexpr Duration last_switchover_timeout = std::chrono::seconds(1);

constexpr int leases_for_replacement = 3;

bool storage_works(const Fitness &fitness) {
    return !fitness.has(Defect::disk_hangs) && !fitness.has(Defect::write_failed) &&
           !fitness.has(Defect::state_file_failed);
}

} // namespace

// ---- the primary --------------------------------------------------------------------------------------

void Node::Impl::watch_primary() {
    if (planted(Bug::flush_not_proven))
        health.own.flush_unproven = false; // no primary asks for a test flush, and no standby owes one
    if (role == Role::primary)
        return health.backoff.observe(durable.term, health.own, now);
    const MemberTable::Row *row = peers.table.find(primary);
    if (row && row->report.role == Role::primary && row->report.fitness)
        health.backoff.observe(row->report.term, *row->report.fitness, now);
}

// Returns nothing if this server serves clients, or an operator has disabled the timeout for its defect.
std::optional<Duration> Node::Impl::resignation_timeout() const {
    std::optional<Duration> timeout;
    if (!health.own.can_serve && settings.unfit_timeout > Duration{0})
        timeout = settings.unfit_timeout;
    if (health.own.has(Defect::disk_hangs) && settings.disk_timeout > Duration{0})
        timeout = std::min(timeout.value_or(settings.disk_timeout), settings.disk_timeout);
    return timeout && health.backoff.applies_to(health.own, now) ? health.backoff.extend(*timeout) : timeout;
}

// True if this standby has, or can fetch, the WAL that it needs to be elected.
bool Node::Impl::gets_needed_wal(const LocalState &successor) const {
    if (sync_protects())
        return true;
    if (successor.position.timeline != local.position.timeline)
        return false;
    // The election needs the vote of this server, which alone is sure to have every commit.
    if (configuration().synchronous && !storage_works(health.own))
        return false;
    if (health.own.has(Defect::disk_hangs))
        return !lags_behind_own_wal(successor.position);
    return raw(successor.position.lsn) + relayed_bytes_max >= raw(local.position.lsn);
}

// True if one of so many standbys would meet min_sync_standbys in place of this primary, which may become its standby.
bool Node::Impl::successor_could_commit(const Fitness &of_primary, std::size_t standbys) const {
    const bool returns = storage_works(of_primary) && !of_primary.has(Defect::postmaster_hangs);
    return !configuration().synchronous || standbys + (returns ? 1 : 0) > min_sync_standbys();
}

// True if the other members can elect a primary that is better than one with the verdict `own`.
bool Node::Impl::can_be_replaced(const Fitness &own) const {
    if (configuration().paused || planted(Bug::verdict_ignored))
        return false;
    std::set<NodeId> voters;
    unsigned standbys = 0;
    bool has_successor = false;
    for (const Member &member : configuration().members) {
        if (!member.voter || !answers(member.id) || cannot_save(member, now))
            continue;
        if (member.kind == MemberKind::witness) {
            voters.insert(member.id);
            continue;
        }
        const LocalState &theirs = state_of(member.id);
        const Fitness fitness = fitness_of(member.id);
        if (!theirs.in_recovery || !theirs.position_known || wal_is_damaged(theirs))
            continue;
        voters.insert(member.id);
        standbys++;
        // A long WAL replay would stop the clients that this server still serves.
        if (fitness.has(Defect::replay_slow) && !is_down(own))
            continue;
        // A stalled primary sends no WAL, so a standby on the same stalled storage has nothing to flush and seems fit.
        if (own.has(Defect::disk_hangs) && fitness.flush_unproven)
            continue;
        has_successor |= configuration().may_lead(member) && may_replace(fitness, own) && gets_needed_wal(theirs);
    }
    if (!has_successor || !successor_could_commit(own, standbys))
        return false;
    return sync_protects() ? wins_election(configuration(), voters) : has_majority(configuration(), voters);
}

bool Node::Impl::must_resign() const {
    const std::optional<Duration> timeout = resignation_timeout();
    return timeout && office->replaceable_since <= now - *timeout && can_be_replaced(health.own);
}

// The timeout runs only while there is a better member. One that has just started has not found its own defects yet.
void Node::Impl::consider_resigning() {
    if (role != Role::primary)
        return;
    const std::optional<Duration> timeout = resignation_timeout();
    const bool is_replaceable = timeout && can_be_replaced(health.own);
    if (is_replaceable && office->replaceable_since == never && health.backoff.applies_to(health.own, now))
        note("unfit", "resigns only after " + std::to_string(*timeout / std::chrono::seconds(1)) +
                          " s, because an earlier primary had the same defect: the load may be its cause");
    office->replaceable_since = is_replaceable ? std::min(office->replaceable_since, now) : never;
    if (!must_resign())
        return;
    if (obstacle(Switchover{}, now).empty())
        begin_handover(best_successor(now), "because this server " + health.own.detail);
    if (office->handover)
        office->handover->limit_to(last_switchover_timeout);
    else
        resign();
}

// As for a vote, the position is read after the lease has ended (I3).
void Node::Impl::resign() {
    if (planted(Bug::unusable_primary_stays))
        return;
    step_down("resigned because this server " + health.own.detail);
    demotion.resigned_at = now;
    shut_gate();
}

// Open transactions continue to write WAL, but no commit in it is acknowledged. So the first position counts.
void Node::Impl::announce_resignation() {
    if (!demotion.resigned_at || !elected())
        return;
    if (!demotion.wal_end)
        demotion.wal_end = local.position;
    send_members(Resign{false, NodeId::none, demotion.wal_end->lsn});
}

// After its restart this server seems fit until its probes fail again, and it has the most WAL. It would be elected.
bool Node::Impl::awaits_replacement() const {
    if (!demotion.resigned_at || !following.history.empty())
        return false;
    const bool follows_winner = now < promised.until;
    if (follows_winner && !health.own.can_serve)
        return true;
    return now < std::max(*demotion.resigned_at, demotion.relayed_at) + leases_for_replacement * lease();
}

// ---- its standbys -------------------------------------------------------------------------------------

// A stream that continued would keep each voter ahead of the candidate.
void Node::Impl::leave_resigned_primary(NodeId from, Position wal_end) {
    following.history.clear();
    if (following.gate_open)
        shut_gate();
    election.predecessor = from;
    const bool relays = !sync_protects() && !fitness_of(from).has(Defect::disk_hangs);
    election.predecessor_wal = relays && !planted(Bug::resigned_wal_not_fetched) ? wal_end : Position{};
}

bool Node::Impl::lacks_wal_of_predecessor() const { return complete_position() < election.predecessor_wal; }

} // namespace pg_ha
