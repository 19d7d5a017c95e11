// SPDX-License-Identifier: PostgreSQL
//
// How a node applies the rules of wal_safety.hpp: it reports damaged WAL, collects evidence of acknowledged
// commits, and refuses a rewind that would discard such commits.
#include "node_impl.hpp"

namespace pg_ha {

namespace {
const char *const how_to_choose = "to discard them run ha_rejoin(accept_data_loss => true) here, "
                                  "to keep them see docs/damaged-wal.md";
} // namespace

std::string Node::Impl::damage_text() const {
    return "its WAL is damaged or missing after " + to_string(local.position);
}

// One event when damage is found, and one when it is repaired.
void Node::Impl::report_damage() {
    const bool damaged = wal_is_damaged(local);
    if (damaged == told.damage || (!damaged && !local.position_known))
        return;
    told.damage = damaged;
    if (damaged)
        note("wal_damaged", damage_text() + ": it cannot be elected until it has fetched that WAL again");
    else
        note("wal_repaired", "its WAL is complete again, up to " + to_string(local.position));
}

void Node::Impl::store_evidence(const CommitEvidence &evidence) {
    if (evidence == local.evidence)
        return;
    local.evidence = evidence;
    out.push_back(StoreEvidence{evidence});
}

// A forced promotion that failed is repeated in a later term, and so begins a later timeline.
void Node::Impl::correct_forced_timeline() {
    const Timeline forced = local.evidence.forced;
    if (forced != Timeline::none && !history.empty() && !history_includes(history, forced))
        store_evidence({local.evidence.acknowledged, history.back().timeline});
}

KeepReason Node::Impl::keep_reason() const {
    if (following.divergence.loss_accepted || following.history.empty())
        return KeepReason::none;
    const Timeline ambiguous_from = promoted_by_hand() ? durable.by_hand : Timeline::none;
    return reason_to_keep(local.evidence, local.position, {following.history, following.forced, ambiguous_from});
}

// I13. This node has diverged and has replayed all its WAL. True if it must keep that WAL.
bool Node::Impl::refuses_rejoin() {
    // The candidate claimed this WAL when it asked for the vote, and then opened without it.
    const Vote &vote = election.last_vote;
    const bool claimed = vote.term == durable.term && vote.position.timeline == local.position.timeline &&
                         local.position <= vote.position;
    if (claimed && !promoted_by_hand() && !descends_from(local.position, following.history))
        store_evidence({std::max(local.evidence.acknowledged, local.position), local.evidence.forced});

    const KeepReason why = keep_reason();
    if (why == KeepReason::none)
        return false;
    reason = "keeps its data: " + name_of(primary) + " lacks " +
             (why == KeepReason::acknowledged_commits ? "acknowledged commits" : "commits of another forced failover") +
             "; " + how_to_choose;
    if (!following.divergence.refused)
        note("rejoin_refused", reason);
    following.divergence.refused = true;
    return true;
}

std::string Node::Impl::obstacle_to(const AcceptRejoin &, Instant) const {
    if (role != Role::standby || !following.divergence.refused)
        return "this node does not hold back a rewind or a re-clone";
    return "";
}

void Node::Impl::accept_rejoin() {
    following.divergence.loss_accepted = true;
    note("rejoin_forced", "an operator accepts the loss of the WAL that " + name_of(primary) + " lacks, up to " +
                              to_string(local.position));
    consider_gate();
}

// A forced primary that restarts sends nothing at first. Its term may be higher than that of a primary that an
// operator has forced in the meantime, and one message would depose that working primary.
bool Node::Impl::listens_first() const { return acts() && !contact.unheard.empty() && now < started + lease(); }

// True if this node has given up its term for the sender of the heartbeat.
bool Node::Impl::yields_to_forced_primary(const Message &message, const Heartbeat &heartbeat) {
    if (!listens_first())
        return false;
    const Timeline theirs = heartbeat.evidence.forced;
    const bool rival = heartbeat.primary == message.from && message.term < durable.term && theirs != Timeline::none &&
                       !history.empty() && !history_includes(history, theirs);
    if (!rival) {
        if (!history.empty())
            contact.unheard.erase(message.from);
        return false;
    }
    disown_wal("an operator has also forced " + name_of(message.from) + ", which is running as the primary");
    durable.term = message.term; // the new identity has promised nothing in any term
    persist();
    return true;
}

} // namespace pg_ha
