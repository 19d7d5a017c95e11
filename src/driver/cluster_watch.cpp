// SPDX-License-Identifier: PostgreSQL
#include "cluster_watch.hpp"

#include "outside.hpp"

namespace pg_ha {

namespace {

// Known to the elected server only: where its WAL ended.  `old` was the primary before, as far as it knows, and ended because of `why`.
std::string what_is_at_risk(const Status &status, const std::string &old, const PrimaryLoss &why) {
    Lsn here = Lsn::none, there = Lsn::none;
    bool again = false, weak_commits = false;
    for (const MemberStatus &member : status.members) {
        const bool led = member.member.name == old;
        if (member.self)
            here = member.report.local.position.lsn;
        else if (led)
            there = member.report.local.position.lsn;
        again |= member.self && led;
        weak_commits |= led && !member.self && outside_board().said_by(member.member.id).readiness.weak_commits;
    }
    if (old.empty())
        return "";
    const bool forced = !again && status.configuration.voter_count() == 1; // nobody else could have elected it
    const bool sent_all = why.cause == LossCause::switchover || why.cause == LossCause::clean_stop;
    if (!status.configuration.sync.set.empty() && !forced)
        return weak_commits && !sent_all ? "the newest commits with synchronous_commit below on" : "nothing: commits had waited for standbys";
    if (again)
        return "nothing as far as it knows: it was the previous primary";
    if (why.cause == LossCause::switchover)
        return "nothing: " + old + " switched over";
    if (why.cause == LossCause::clean_stop) // said where its stream has ended with its last byte
        return "nothing: " + why.text;
    if (there == Lsn::none)
        return "the WAL that only " + old + " had: the amount is unknown";
    const std::string unseen = "what " + old + " wrote after its last heartbeat";
    if (there <= here)
        return "only " + unseen;
    return "up to " + std::to_string(raw(there) - raw(here)) + " bytes of WAL that only " + old + " had, and " + unseen;
}

} // namespace

void ClusterWatch::primary_lost(PrimaryLoss loss, Instant now) {
    loss_ = std::move(loss);
    lost_at_ = now;
}

std::vector<Change> ClusterWatch::look(const Status &status, Instant now) {
    std::vector<Change> changes;
    for (const MemberStatus &member : status.members)
        look_at_member(member, changes);
    if (status.role == Role::deposed && status.awaits_successor) // only the standbys get its resignation
        primary_lost({LossCause::switchover, last_.name + " hands over"}, now);
    look_at_own_election(status);
    look_at_primary(status, now, changes);
    return changes;
}

// Once, when it stands: later its WAL grows, and its record changes.
void ClusterWatch::look_at_own_election(const Status &status) {
    const bool stands = status.role == Role::candidate || status.role == Role::promoting;
    if (!stands && status.role != Role::primary)
        at_risk_.clear();
    else if (stands && at_risk_.empty())
        at_risk_ = what_is_at_risk(status, last_.name, loss_);
}

// One that is elected counts once it is open for writes: until then there is none.
void ClusterWatch::look_at_primary(const Status &status, Instant now, std::vector<Change> &changes) {
    for (const MemberStatus &member : status.members) {
        if (!member.is_primary || member.liveness != Liveness::alive || member.report.role != Role::primary)
            continue;
        const bool same = member.member.name == last_.name && member.report.term == last_.term;
        if (!same) {
            const bool was_self = std::ranges::any_of(status.members, [this](const MemberStatus &one) { return one.self && one.member.name == last_.name; });
            const char *unseen = was_self ? "elected after this server had stepped down or stopped" : "elected while this server was down";
            const PrimaryLoss why = last_.name.empty() ? PrimaryLoss{.text = "the first primary that this server has seen"}
                                    : heard_ == never  ? PrimaryLoss{.text = unseen}
                                    : loss_.known()    ? loss_
                                    : was_self         ? PrimaryLoss{.text = unseen}
                                                       : heartbeat_timeout_of(last_.name);
            changes.push_back({"new_primary", why.text, last_.name, member.member.name, heard_ == never ? Duration{-1} : now - heard_,
                               member.self ? at_risk_ : "", why.cause});
        }
        last_ = {member.member.name, member.report.term};
        heard_ = now - std::max(member.last_heard, Duration{0});
        if (heard_ > lost_at_)
            loss_ = {};
    }
}

void ClusterWatch::look_at_member(const MemberStatus &member, std::vector<Change> &changes) {
    const NodeId id = member.member.id;
    if (member.self)
        return;
    if (member.liveness == Liveness::alive) {
        alive_.insert(id);
        if (lost_.erase(id) != 0)
            changes.push_back({"member_returned", member.member.name + " is reachable again"});
    } else if (member.liveness == Liveness::unreachable && alive_.erase(id) != 0) {
        lost_.insert(id);
        changes.push_back({"member_lost", member.member.name + " is no longer reachable"});
    }
}

} // namespace pg_ha
