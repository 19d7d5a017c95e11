// SPDX-License-Identifier: PostgreSQL
//
// How a node applies the rules of wal_safety.hpp: it reports damaged WAL, collects evidence of acknowledged
// commits, and refuses a rewind that would discard such commits.
#include "node_impl.hpp"
#include "node_rejoin.hpp"

namespace pg_ha {

namespace {
const char *const how_to_choose = "see docs/damaged-wal.md, or discard them with ha_rejoin()";
} // namespace

std::string Node::Impl::damage_text() const {
    return "its WAL is damaged or missing after " + to_string(local.position);
}

// One event when damage is found, and one when it is repaired.
void Node::Impl::report_damage() {
    const bool damaged = wal_is_damaged(local) && !is_rejoining(local);
    if (damaged == told.damage || (!damaged && !local.position_known))
        return;
    told.damage = damaged;
    if (damaged)
        note("wal_damaged", damage_text() + ": it cannot be elected until it has fetched that WAL again");
    else if (local.in_recovery && !acts()) // a forced failover ends the damage without a repair
        note("wal_repaired", "its WAL is complete again, up to " + to_string(local.position));
}

const LocalState &Node::Impl::state_of(NodeId id) const {
    return id == durable.self ? local : peers.table.find(id)->report.local;
}

// A voter may know of a commit that it does not have. That catches a loss of WAL that the holder has not noticed.
bool Node::Impl::lacks_known_commit(Position candidate, NodeId voter) const {
    return configuration().synchronous && candidate < state_of(voter).evidence.acknowledged &&
           !planted(Bug::evidence_ignored);
}

// Those of these voters whose votes would count toward the sync set (I11). Empty if none of them could be elected.
std::set<NodeId> Node::Impl::sure_of_commits(const std::set<NodeId> &voters) const {
    std::optional<Position> best;
    for (const NodeId id : voters)
        if (configuration().is_voter(id) && configuration().find(id)->kind == MemberKind::data &&
            !wal_is_damaged(state_of(id)))
            best = std::max({best.value_or(Position{}), state_of(id).position, state_of(id).incomplete_to});
    std::set<NodeId> sure;
    if (!best || std::ranges::any_of(voters, [&](NodeId id) { return lacks_known_commit(*best, id); }))
        return sure;
    for (const NodeId id : voters)
        if (vote_covers_lost_wal(state_of(id), *best))
            sure.insert(id);
    return sure;
}

// Why these voters cannot elect a primary although they would with sound WAL. Empty if WAL is no obstacle.
std::string Node::Impl::wal_obstacle(const std::set<NodeId> &voters, Instant at) const {
    const std::set<NodeId> sure = sure_of_commits(voters);
    if (!know_commits(configuration(), voters) || (!sure.empty() && know_commits(configuration(), sure)))
        return "";
    std::string damaged;
    std::string rejoining;
    Position newest;
    Position commit;
    for (const NodeId id : voters) {
        newest = std::max(newest, state_of(id).position);
        commit = std::max(commit, state_of(id).evidence.acknowledged);
        if (std::string &names = is_rejoining(state_of(id)) ? rejoining : damaged; wal_is_damaged(state_of(id)))
            names += (names.empty() ? "" : ", ") + name_of(id);
    }
    if (!damaged.empty())
        return "damaged WAL on " + damaged + " may hide commits; see docs/damaged-wal.md";
    if (!rejoining.empty())
        return "the rejoin of " + rejoining + " may hide commits; start the former primary";
    // Right after the primary's failure, reports may be older than its last heartbeat.
    if (newest < commit && at > promised.until + lease())
        return "no reachable voter has the acknowledged commit at " + to_string(commit) + "; see docs/damaged-wal.md";
    return "";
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
    const bool claimed = vote.term == durable.term && durable.voted_for == primary &&
                         vote.position.timeline == local.position.timeline && local.position <= vote.position;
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
