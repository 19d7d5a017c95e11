// SPDX-License-Identifier: PostgreSQL
//
// WAL relay. A winner needs all WAL that its voters have. If a defective or slow voter is ahead, a better standby
// fetches the missing WAL from it over the members' own link, which works even if the voter's PostgreSQL does not. A
// primary that has resigned is such a voter too, if no standby is sure to have its commits.
//
// Relayed WAL extends the receiver's own timeline, and is never acknowledged to a primary. So it changes which
// member wins, but not which commits a winner must have (I3, I5).
#include "node_impl.hpp"
#include "service.hpp"

namespace pg_ha {

bool Node::Impl::lacks_primary() const {
    return (role == Role::standby || role == Role::candidate) &&
           (promised.over || (now >= promised.until && !just_restarted()));
}

Instant Node::Impl::primary_lost_at() const { return promised.until == long_ago ? started + lease() : promised.until; }

// Equal timeline IDs must mean equal WAL.
bool Node::Impl::wal_can_be_relayed() const {
    return settings.kind == MemberKind::data && local.in_recovery && local.position_known && !has_unelected_wal() &&
           !wal_is_damaged(local);
}

// Every complete record before this position is here.
Position Node::Impl::complete_position() const { return complete_up_to(local.position, local.incomplete_to); }

// ---- the receiver -------------------------------------------------------------------------------------

// A donor answers only once it has lost the primary too. Until then a request keeps this node from nothing.
bool Node::Impl::receives_relay() const { return campaign.relay && campaign.relay->end != Position{}; }

bool Node::Impl::wants_wal_of(const MemberReport &donor) const {
    if (donor.id == election.predecessor && !donor.local.in_recovery)
        return lacks_wal_of_predecessor() && health.own.candidacy != Candidacy::impossible;
    if (donor.fitness->has(Defect::wal_damaged) || !donor.local.position_known || !donor.local.in_recovery)
        return false;
    // A switchover may name a successor that has a defect.
    if (now >= election.for_successor.until() &&
        is_worth_waiting_for(as_successor(durable.self), as_successor(donor.id)))
        return true;
    return fetches_from(health.own, *donor.fitness, now >= primary_lost_at() + 2 * lease());
}

// True if this node is fetching the WAL of a voter that is at `theirs`.
bool Node::Impl::fetches_wal_of(const Member &donor, Position theirs) {
    if (receives_relay())
        return campaign.relay->donor == donor.id;
    if (!lacks_primary() || now < election.relay_again_at || !is_voter() || !may_lead() || !wal_can_be_relayed() ||
        planted(Bug::wal_not_relayed))
        return false;
    if (configuration().paused && now >= election.ordered_until)
        return false;
    const MemberTable::Row *row = peers.table.find(donor.id);
    if (!row || !row->report.fitness || !donor.voter || liveness(donor.id, now) != Liveness::alive)
        return false;
    if (theirs.timeline != local.position.timeline || theirs <= complete_position())
        return false;
    if (!wants_wal_of(row->report))
        return false;
    campaign.relay = Relay{.donor = donor.id};
    request_wal(complete_position());
    return true;
}

void Node::Impl::request_wal(Position from) {
    campaign.relay->next = from;
    campaign.relay->requested = true;
    // The first request may come too early. It has to be repeated within the lease for which the donor then waits.
    campaign.relay->deadline = now + (receives_relay() ? 2 * vote_wait() : std::min(2 * vote_wait(), lease() / 2));
    trace("asks " + name_of(campaign.relay->donor) + " for WAL from " + to_string(from));
    send(campaign.relay->donor, WalRequest{from});
}

// A node that knows of a commit that it lacks asks for no votes, so the members' reports start a relay too.
void Node::Impl::consider_relay() {
    if (receives_relay() && complete_position() >= campaign.relay->end) {
        note("wal_relayed", "has fetched WAL up to " + to_string(campaign.relay->end) + " from " +
                                name_of(campaign.relay->donor) + " in order to be elected");
        campaign.relay.reset();
        election.ballots_lost = 0;
        schedule_election();
    } else if (receives_relay() && now >= campaign.relay->deadline) {
        give_up_relay();
    } else if (campaign.relay && now >= campaign.relay->deadline) {
        campaign.relay.reset();
    }
    if (campaign.relay || campaign.ballot || !lacks_primary())
        return;
    for (const Member &member : configuration().members)
        if (const MemberTable::Row *row = peers.table.find(member.id);
            row && member.id != durable.self && fetches_wal_of(member, row->report.local.position))
            return;
}

// The donor is then the only member that can win.
void Node::Impl::give_up_relay() {
    trace("gives up fetching WAL from " + name_of(campaign.relay->donor));
    send(campaign.relay->donor, StandNow{});
    campaign.relay.reset();
    election.relay_again_at = now + 2 * vote_wait();
    schedule_election();
}

void Node::Impl::on_wal_chunk(NodeId donor, const WalChunk &chunk) {
    if (!campaign.relay || campaign.relay->donor != donor || campaign.relay->next != chunk.from ||
        !std::exchange(campaign.relay->requested, false))
        return;
    if (chunk.bytes.empty() || !wal_can_be_relayed() || chunk.from.timeline != local.position.timeline)
        return give_up_relay();
    if (campaign.ballot)
        lose_ballot(name_of(donor) + " is ahead");
    // Not earlier: this node alone may have lost the primary's heartbeats, while its WAL stream works.
    if (following.gate_open)
        shut_gate();
    campaign.relay->end = {chunk.from.timeline, chunk.end};
    campaign.relay->deadline = now + lease() + 2 * health.own.promotion_time;
    out.push_back(AppendWal{chunk});
}

void Node::Impl::wal_appended(Position end) {
    if (!campaign.relay || campaign.relay->requested || end <= campaign.relay->next)
        return;
    if (end < campaign.relay->end)
        request_wal(end);
}

// ---- the donor ----------------------------------------------------------------------------------------

void Node::Impl::on_wal_request(NodeId receiver, const WalRequest &request) {
    if (!lacks_primary() && !demotion.wal_end)
        return;
    if (demotion.wal_end && request.from > demotion.relayed_to[receiver]) {
        demotion.relayed_to[receiver] = request.from;
        demotion.relayed_at = now;
    }
    const Position end = demotion.wal_end.value_or(wal_can_be_relayed() ? local.position : Position{});
    if (request.from.timeline == end.timeline && request.from < end) {
        election.receiver_wins_until = now + lease();
        out.push_back(SendWal{receiver, durable.term, request.from, end.lsn});
    } else {
        send(receiver, WalChunk{request.from, request.from.lsn, ""});
    }
}

} // namespace pg_ha
