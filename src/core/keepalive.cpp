// SPDX-License-Identifier: PostgreSQL
#include "keepalive.hpp"

#include "node_impl.hpp"

namespace pg_ha {

Keepalive Node::keepalive(bool writes_state, Instant now) {
    Impl &node = *impl_;
    if (!writes_state)
        node.remember();
    Undo &before = node.saves.undo;
    const DurableState &stored = before.durable;
    const DurableState &next = node.durable;
    const bool is_same_member = stored.self == next.self && stored.term == next.term &&
                                stored.voted_for == next.voted_for && stored.configuration.find(stored.self) != nullptr;
    if (!is_same_member || node.role == Role::stopping || node.listens_first() || planted(Bug::silent_while_saving))
        return {};

    std::optional<Keepalive::Primary> primary;
    if (node.acts()) {
        const bool had_lease = before.decisions.office && before.decisions.office->lease_until > node.now;
        primary = {&*node.office, &node.contact, node.lease(), node.asked_promise(),
                   had_lease && node.office->lease_until > node.now};
    }
    std::optional<Keepalive::Standby> standby;
    const bool followed = before.decisions.primary == node.primary && !before.decisions.promised.over;
    const bool follows = node.primary != NodeId::none && !node.promised.over && node.now < node.promised.until;
    if (node.role == Role::standby && followed && follows && stored.configuration.lease > Duration{0})
        standby = {&node.promised, &before.decisions.promised,
                   std::min({stored.configuration.lease, node.lease(), node.saves.least_lease})};

    Heartbeat heartbeat;
    heartbeat.wants_reply = node.acts();
    // A standby that stores this configuration later cuts its hold-off to that lease.
    if (node.acts())
        heartbeat.promise = stored.configuration.lease > Duration{0}
                                ? std::min(node.asked_promise(), stored.configuration.lease)
                                : node.asked_promise();
    heartbeat.primary = node.primary;
    if (node.acts() && node.office->handover)
        heartbeat.successor = node.office->handover->announced();
    heartbeat.config_version = (planted(Bug::unsaved_version_sent) ? next : stored).configuration.version;
    heartbeat.self = node.own_report(false);
    heartbeat.self.saves = stored.saves;
    return {{&stored, &next, &node.peers, std::move(heartbeat), node.heartbeat_interval()}, primary, standby, now};
}

Keepalive::Keepalive(Member member, std::optional<Primary> primary, std::optional<Standby> standby, Instant now)
    : member_(std::move(member)), primary_(primary), standby_(standby), began_(now), round_due_(now) {}

Outputs Keepalive::step(const Event &event, Instant now) {
    Outputs out;
    if (round_due_ == never || now - began_ >= keepalive_timeout || ends_with(event)) {
        round_due_ = never;
        return out;
    }
    if (now >= round_due_)
        send_round(now, out);
    const auto *received = std::get_if<Received>(&event);
    if (received && is_from_known_run(received->message)) {
        const Message &message = received->message;
        if (const auto *reply = std::get_if<HeartbeatReply>(&message.body); reply && primary_) {
            // The next heartbeat has this number, so that a standby that is restored from a snapshot finds out (I2).
            const std::uint64_t report = reply->self.saves == message.saves ? reply->self.sequence : 0;
            member_.peers->table.note_unprocessed(message.from, {message.saves, report});
            count_reply(message.from, *reply, now);
        }
        if (const auto *heartbeat = std::get_if<Heartbeat>(&message.body); heartbeat && standby_)
            answer_primary(message, *heartbeat, now, out);
    }
    if (primary_ && primary_->renews_lease)
        renew_lease(now, out);
    return out;
}

// True of an event that may make the node give up its role, its primary or its identity.
bool Keepalive::ends_with(const Event &event) const {
    const NodeId primary = member_.heartbeat.primary;
    if (const auto *gone = std::get_if<PeerGone>(&event))
        return gone->peer == primary;
    const auto *received = std::get_if<Received>(&event);
    if (!received)
        return std::holds_alternative<ShuttingDown>(event);
    const Message &message = received->message;
    const auto *heartbeat = std::get_if<Heartbeat>(&message.body);
    const bool from_rival = primary_ && heartbeat && heartbeat->primary == message.from;
    return from_rival || message.term > member_.stored->term || std::holds_alternative<Resign>(message.body) ||
           std::holds_alternative<Rejected>(message.body) ||
           message.heard > Heard{member_.next->saves, member_.peers->report_sequence};
}

// Only the node can judge whether a restarted member is an old copy (I2).
bool Keepalive::is_from_known_run(const Message &message) const {
    const DurableState &stored = *member_.stored;
    const MemberTable::Row *row = member_.peers->table.find(message.from);
    return message.cluster == stored.configuration.cluster && message.to == stored.self &&
           message.term == stored.term && row && row->run.incarnation == message.incarnation &&
           row->run.instance == message.instance;
}

MemberReport Keepalive::fresh_report() {
    MemberReport report = member_.heartbeat.self;
    report.sequence = ++member_.peers->report_sequence;
    return report;
}

void Keepalive::send_round(Instant now, Outputs &out) {
    const Configuration &configuration = member_.stored->configuration;
    const NodeId self = member_.stored->self;
    Peers &peers = *member_.peers;
    // A primary that no majority answers must not keep the others from electing (CheckQuorum).
    if (primary_ && !primary_->contact->hears_majority(configuration, self, peers.round_sent, primary_->office->since,
                                                       primary_->lease, now)) {
        round_due_ = never;
        return;
    }
    Heartbeat heartbeat = member_.heartbeat;
    heartbeat.sent = peers.round_sent = now;
    heartbeat.self = fresh_report();
    const bool reaches_all = configuration.members.size() <= all_to_all_members_max;
    for (const pg_ha::Member &other : configuration.members)
        if (other.id != self && (reaches_all || (primary_ && member_.next->configuration.is_voter(other.id))))
            out.emplace_back(Send{other.id, heartbeat, member_.stored->term});
    round_due_ = now + member_.interval;
}

void Keepalive::count_reply(NodeId from, const HeartbeatReply &reply, Instant now) {
    if (!reply.follows || reply.sent < began_ || reply.sent > now)
        return;
    HeartbeatReply certain = reply;
    certain.promised = std::min(reply.promised, member_.heartbeat.promise);
    primary_->contact->count(from, certain, primary_->asked_hold_off, member_.peers->last_without_promise, now);
}

void Keepalive::renew_lease(Instant now, Outputs &out) const {
    const auto lease_by = [this](const DurableState &state) {
        return primary_->contact->leases.until(state.configuration, state.self, member_.peers->round_sent,
                                               primary_->asked_hold_off);
    };
    Instant until = std::min(lease_by(*member_.stored), lease_by(*member_.next));
    if (planted(Bug::saving_renews_unanswered))
        until = member_.peers->round_sent + LeaseTracker::usable(primary_->asked_hold_off);
    if (until <= now || until <= primary_->office->lease_until)
        return;
    primary_->office->lease_until = until;
    out.emplace_back(SetLease{until});
}

void Keepalive::answer_primary(const Message &message, const Heartbeat &heartbeat, Instant now, Outputs &out) {
    const Promise &promise = *standby_->promise;
    if (message.from != member_.heartbeat.primary || heartbeat.primary != message.from ||
        message.incarnation != promise.primary_incarnation ||
        Resignation{message.term, message.incarnation} <= promise.resigned)
        return;
    Duration longest = standby_->longest_hold_off;
    if (heartbeat.configuration && heartbeat.configuration->lease > Duration{0})
        longest = std::min(longest, heartbeat.configuration->lease);
    Instant until = promise.until;
    if (!heartbeat.asks_nothing)
        until =
            std::max(until, now + (heartbeat.promise > Duration{0} ? std::min(heartbeat.promise, longest) : longest));
    for (Promise *kept : {standby_->promise, standby_->promise_on_failure}) {
        if (!planted(Bug::saving_forgets_hold_off))
            kept->until = std::max(kept->until, until);
        kept->record = std::max(kept->record, heartbeat.config_version);
    }
    HeartbeatReply reply{heartbeat.sent, true, member_.heartbeat.config_version, fresh_report()};
    reply.from_keepalive = true;
    reply.promised = std::clamp(until - now, Duration{0}, longest);
    out.emplace_back(Send{message.from, std::move(reply), message.term});
}

} // namespace pg_ha
