// SPDX-License-Identifier: PostgreSQL
//
// Who is spoken to in a round, what is passed on, and who is believed to live.  Up to 17 members everybody
// speaks to everybody; beyond, gossip.hpp chooses, so that a node's cost stays flat.  A primary speaks to
// the voters in every round whatever their number allows: they renew its lease.  Nothing here may decide
// about votes, leases or the configuration.
#include "node_impl.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {
constexpr std::uint64_t rounds_between_questions = 8; // heartbeats of a standby that want an answer, all to all
constexpr std::uint64_t rounds_between_greetings = 4; // to a primary that an answer has just told the same
constexpr std::size_t peers_per_round_primary = 12;
constexpr std::size_t voters_per_round_primary = 9; // at the most: others want to hear it, too
constexpr std::size_t peers_per_round_standby = 8;  // one of them probed
constexpr std::size_t table_rows_per_heartbeat = 8;
constexpr std::size_t rows_per_round_heard = 12; // from all others together, to a member that hears them all
constexpr std::size_t rows_in_turn_at_scale = 4;
constexpr std::size_t rumours_per_heartbeat = 12;
constexpr std::size_t configurations_per_round = 4; // to members that have shown an older one
// A heartbeat in a large cluster, its configuration apart, fits into one packet.
constexpr std::size_t heartbeat_bytes = 1200;
constexpr std::size_t envelope_bytes = 110, report_bytes = 86, link_bytes = 20, rejoin_bytes = 20, history_entry_bytes = 14, rumour_bytes = 24;
constexpr std::size_t probe_bytes = 12, fitness_bytes = 8;

std::size_t bytes_of(const MemberReport &report) {
    return report_bytes + report.reason.size() + report.links.size() * link_bytes +
           report.rejoins.size() * rejoin_bytes + report.connections.size() * probe_bytes +
           (report.fitness ? fitness_bytes + report.fitness->detail.size() : 0);
}
} // namespace

void Node::Impl::know_members() {
    if (peers.gossip_version == configuration().version)
        return;
    peers.gossip_version = configuration().version;
    peers.table.forget_except(configuration());
    peers.gossip.set_members(configuration(), durable.self, durable.incarnation);
}

// ---- whom ---------------------------------------------------------------------------------------------

void Node::Impl::gossip_round() {
    if (!peers.gossip.at_scale())
        return;
    const bool late = now - peers.heartbeat_due > heartbeat_interval();
    peers.configurations_pushed = 0;
    peers.configuration_asked = false;
    peers.gossip_due = peers.gossip.next_round(late, acts() ? 0 : peers_per_round_standby);
    for (const auto &[helper, target] : peers.gossip_due->ask)
        send(helper, IndirectProbe{target});
    for (const auto &[asker, target] : peers.gossip_due->deny)
        send(asker, IndirectReply{target, false});
}

std::vector<Node::Impl::Peer> Node::Impl::peers_of_round() {
    if (peers.gossip.at_scale())
        return acts() ? primary_peers() : gossip_peers();
    const bool asks = acts() || peers.rounds % rounds_between_questions == 0;
    const bool answered = std::exchange(peers.answered_primary, false) && peers.rounds % rounds_between_greetings != 0;
    std::vector<NodeId> ids;
    ids.reserve(configuration().members.size());
    for (const Member &member : configuration().members)
        if (member.id != durable.self && !(answered && member.id == primary))
            ids.push_back(member.id);
    std::vector<Peer> chosen;
    chosen.reserve(ids.size());
    for (std::size_t i = 0; i < ids.size(); ++i)
        chosen.push_back({ids[peers.turn++ % ids.size()], asks}); // nobody is always the first
    return chosen;
}

// How long it takes a primary to speak to every voter.
Duration Node::Impl::voters_interval() const {
    const std::size_t rounds = (configuration().voter_count() + voters_per_round_primary - 2) / voters_per_round_primary;
    return heartbeat_interval() * (peers.gossip.at_scale() ? std::max<std::int64_t>(1, static_cast<std::int64_t>(rounds)) : 1);
}

// All answer a primary, so each of its heartbeats is a probe.  Voters in turn, if they are many.
std::vector<Node::Impl::Peer> Node::Impl::primary_peers() {
    std::vector<NodeId> ids, voters;
    for (const Member &member : configuration().members)
        if (member.voter && member.id != durable.self)
            voters.push_back(member.id);
    const std::size_t served = std::min(voters.size(), voters_per_round_primary);
    for (std::size_t i = 0; i < served; ++i)
        ids.push_back(voters[peers.turn++ % voters.size()]);
    if (peers.gossip_due)
        ids.insert(ids.end(), peers.gossip_due->probe.begin(), peers.gossip_due->probe.end());
    peers.gossip_due.reset();
    std::size_t room = configuration().members.size() - 1;
    for (room = std::min(room, peers_per_round_primary); ids.size() < room;)
        ids.push_back(peers.gossip.next_to_greet());
    std::vector<Peer> chosen;
    for (const NodeId id : ids)
        if (std::none_of(chosen.begin(), chosen.end(), [&](const Peer &peer) { return peer.id == id; }))
            chosen.push_back({id, true});
    return chosen;
}

std::vector<Node::Impl::Peer> Node::Impl::gossip_peers() {
    std::vector<Peer> chosen;
    if (!peers.gossip_due)
        return chosen;
    for (const NodeId id : peers.gossip_due->probe)
        chosen.push_back({id, true});
    for (const NodeId id : peers.gossip_due->greet)
        chosen.push_back({id, false});
    peers.gossip_due.reset();
    return chosen;
}

// ---- what ---------------------------------------------------------------------------------------------

// In a small cluster whoever is not known to have it gets the configuration.  In a large one it is long, and what
// is known of most members is old: only voters do not wait until they have shown that they lack it.
bool Node::Impl::lacks_configuration(NodeId to) const {
    if ((!acts() && role != Role::standby) || (peers.gossip.at_scale() && !(acts() && configuration().is_voter(to))))
        return false;
    auto known = peers.stored_versions.find(to);
    return known == peers.stored_versions.end() || known->second < configuration().version;
}

// Links are bulky: the same for all heartbeats of a round.
const std::vector<LinkReport> &Node::Impl::link_reports() {
    if (peers.links_of_round != peers.rounds || peers.links_reported.empty()) {
        peers.links_reported = peers.table.links(configuration(), durable.self, now);
        peers.links_of_round = peers.rounds;
    }
    return peers.links_reported;
}

// News first, then rows in turn; in a large cluster as many as fit.
void Node::Impl::add_news(NodeId to, std::size_t bytes, std::vector<MemberReport> &rows, std::vector<Rumour> &rumours) {
    if (!peers.gossip.at_scale()) {
        // Rows serve a member that cannot hear another one. Its own report says whether it does.
        const MemberTable::Row *receiver = peers.table.find(to);
        const Duration recent = 3 * heartbeat_interval();
        const auto is_heard = [recent](const LinkReport &link) { return std::chrono::milliseconds(link.last_heard_ms) < recent; };
        const std::size_t others = receiver && receiver->heard > now - recent ? receiver->report.links.size() : 0;
        const bool hears_all = others > 0 && std::ranges::all_of(receiver->report.links, is_heard);
        rows = peers.table.some_rows(durable.self, to, hears_all ? std::max<std::size_t>(1, rows_per_round_heard / others) : table_rows_per_heartbeat);
        return;
    }
    rumours = peers.gossip.rumours_for(to, rumours_per_heartbeat);
    bytes += rumours.size() * rumour_bytes;
    const auto add = [&](const MemberReport &row) {
        const bool fits = rows.size() < table_rows_per_heartbeat && bytes + bytes_of(row) <= heartbeat_bytes;
        if (fits) {
            bytes += bytes_of(row);
            rows.push_back(row);
            rows.back().links.clear();
        }
        return fits;
    };
    for (const NodeId id : peers.gossip.newest_rows(table_rows_per_heartbeat)) {
        const MemberTable::Row *row = peers.table.find(id);
        if (!row || id == to || add(row->report))
            peers.gossip.row_passed_on(id);
    }
    const std::size_t more = std::min(rows_in_turn_at_scale, table_rows_per_heartbeat - rows.size());
    for (MemberReport &row : peers.table.some_rows(durable.self, to, more))
        if (!add(row))
            return;
}

void Node::Impl::add_news(NodeId to, Heartbeat &heartbeat) {
    const std::size_t bytes = envelope_bytes + bytes_of(heartbeat.self) + heartbeat.history.size() * history_entry_bytes;
    add_news(to, bytes, heartbeat.table, heartbeat.rumours);
}

void Node::Impl::add_news(NodeId to, HeartbeatReply &reply) {
    if (peers.gossip.at_scale())
        add_news(to, envelope_bytes + bytes_of(reply.self), reply.table, reply.rumours);
}

// ---- what others say ----------------------------------------------------------------------------------

void Node::Impl::learn(const MemberReport &report) {
    const MemberTable::Learned learned = peers.table.learn(report, now);
    if (!peers.gossip.at_scale())
        return;
    if (learned.changed)
        peers.gossip.changed(report.id);
    if (learned.lives)
        peers.gossip.lives(report.id, {report.incarnation, report.refutations});
}

void Node::Impl::learn(NodeId from, const std::vector<MemberReport> &rows, const std::vector<Rumour> &rumours) {
    for (const MemberReport &report : rows)
        if (report.id != durable.self && configuration().find(report.id))
            learn(report);
    if (!peers.gossip.at_scale())
        return;
    bool refute = false;
    for (const Rumour &rumour : rumours) {
        if (rumour.member == durable.self) {
            refute |= rumour.state != Liveness::alive && peers.gossip.accused(rumour.life);
            continue;
        }
        if (!configuration().find(rumour.member))
            continue;
        const MemberTable::Row *row = peers.table.find(rumour.member);
        const bool just_heard = row && row->heard != long_ago && now - row->heard < 3 * heartbeat_interval();
        if (peers.gossip.told(rumour, row ? row->life : Life{}, just_heard || rumour.member == from))
            peers.table.raise_life(rumour.member, rumour.life);
    }
    if (refute) // at once: the next round of a node that is late may come too late
        for (std::size_t i = 0; i < peers_per_round_standby / 2; ++i)
            greet(peers.gossip.next_to_greet(), false);
}

void Node::Impl::asked(NodeId peer) {
    peers.table.asked(peer);
    const MemberTable::Row *row = peers.table.find(peer);
    if (peers.gossip.at_scale())
        peers.gossip.probing(peer, row ? row->life : Life{});
}

void Node::Impl::greet(NodeId peer, bool with_configuration) {
    Heartbeat heartbeat = make_heartbeat(peer, false);
    if (with_configuration && (acts() || role == Role::standby))
        heartbeat.configuration = configuration();
    send(peer, std::move(heartbeat));
}

// A configuration that the other side has just shown to lack goes over at once, to so many in a round; one that
// this side lacks is asked for by showing so, to one member in a round.
void Node::Impl::compare_configurations(NodeId peer, Version theirs, bool told_ours) {
    if (!peers.gossip.at_scale() || theirs == configuration().version)
        return;
    if (theirs < configuration().version && peers.configurations_pushed < configurations_per_round) {
        ++peers.configurations_pushed;
        greet(peer, true);
    } else if (theirs > configuration().version && !told_ours && !peers.configuration_asked) {
        peers.configuration_asked = true;
        greet(peer, false);
    }
}

// ---- indirect probes ----------------------------------------------------------------------------------

void Node::Impl::heard_from(NodeId peer) {
    for (const NodeId asker : peers.gossip.heard(peer))
        send(asker, IndirectReply{peer, true});
}

void Node::Impl::on_indirect_probe(const Message &message, const IndirectProbe &probe) {
    const MemberTable::Row *row = peers.table.find(probe.target);
    if (probe.target == durable.self || !configuration().find(probe.target))
        return;
    const bool heard = row && row->heard != long_ago && now - row->heard < heartbeat_interval();
    if (heard)
        send(message.from, IndirectReply{probe.target, true});
    else if (peers.gossip.relay(message.from, probe.target))
        send(probe.target, make_heartbeat(probe.target, true));
}

void Node::Impl::on_indirect_reply(const IndirectReply &reply) { peers.gossip.helper_answered(reply.target, reply.reached); }

// ---- who lives ----------------------------------------------------------------------------------------

Liveness Node::Impl::liveness(NodeId id, Instant at) const {
    if (!peers.gossip.at_scale())
        return peers.table.liveness(id, heartbeat_interval(), lease(), at);
    const MemberTable::Row *row = peers.table.find(id);
    if (!row || row->report.id == NodeId::none)
        return Liveness::unreachable;
    if (row->heard != long_ago && at - row->heard < std::max(heartbeat_interval() * 3, lease() / 2))
        return Liveness::alive;
    if (peers.gossip.silent(static_cast<std::uint64_t>(lease() / heartbeat_interval())))
        return Liveness::unreachable; // nobody is heard: it is this node that is cut off
    return peers.gossip.liveness(id);
}

std::vector<Doubted> Node::Impl::doubts(Instant at) const {
    std::vector<Doubted> out;
    if (peers.gossip.at_scale()) {
        out = peers.gossip.doubts();
        for (Doubted &one : out)
            one.liveness = liveness(one.member, at);
    } else {
        for (const Member &member : configuration().members)
            if (member.id != durable.self)
                out.push_back({member.id, liveness(member.id, at), true});
    }
    std::erase_if(out, [](const Doubted &one) { return one.liveness == Liveness::alive; });
    return out;
}

} // namespace pg_ha
