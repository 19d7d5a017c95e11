// SPDX-License-Identifier: PostgreSQL
//
// Life as a standby, the part about its own WAL stream: it hangs, or the primary refuses it.  A slow stream, or a slow
// replay, is neither.
#include "node_impl.hpp"

#include <utility>

namespace pg_ha {

using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {
constexpr int heartbeats_unanswered = 3;
constexpr Duration answer_due_at_least = milliseconds(500);
constexpr int round_trips_to_connect = 8; // TLS and a password included
constexpr unsigned doublings_max = 6;     // of the patience: whoever gives up goes to the end of the queue of a primary that all clients storm
constexpr Duration remade_long_ago = seconds(60);
} // namespace

// Without a gap: of a large cluster's primary a standby hears every few rounds only.
void Node::Impl::hear_primary() {
    if (now - stream.primary_heard > lease() / 2)
        stream.primary_heard_since = now;
    stream.primary_heard = now;
}

Duration Node::Impl::answer_due() const {
    const MemberTable::Row *row = peers.table.find(primary);
    return std::max<Duration>(heartbeats_unanswered * heartbeat_interval(), answer_due_at_least) +
           round_trips_to_connect * (row ? row->rtt : Duration{0});
}

// Where the primary does not answer, what this standby confirms may not arrive either: nobody shall count on it.
LocalState Node::Impl::told_state() const {
    LocalState state = local;
    state.streaming = local.streaming && stream.silence < answer_due();
    state.position_known = local.position_known && !has_unelected_wal();
    return state;
}

// TCP that has lost its packets for a while tries again ever less often, up to minutes later, whereas a new connection
// works at once.  The primary's heartbeats say that the network is whole.
void Node::Impl::consider_stream() {
    if (role != Role::standby || !following.gate_open || following.gate_primary != primary || now - stream.primary_heard > lease() / 2 ||
        planted(Bug::hanging_stream_kept))
        return;
    if (now - stream.made_at > remade_long_ago)
        stream.remade = 0;
    if (!local.streaming && stream.silence == Duration{0} && stream.primary_heard_since > stream.made_at)
        return make_stream_anew(); // attempts have become rare while the primary was out of reach
    const Duration patience = answer_due() * (1 << std::min(stream.remade, doublings_max));
    if (stream.silence < patience || now - stream.primary_heard_since < answer_due())
        return;
    if (now - stream.primary_heard > stream.silence / 2)
        return; // its heartbeats may have ended together with the stream
    if (stream.remade++ == 0)
        note("stream_hangs", "the WAL stream from " + name_of(primary) + " hangs although its heartbeats arrive: reconnecting");
    make_stream_anew();
}

void Node::Impl::make_stream_anew() {
    if (const Member *upstream = configuration().find(primary)) {
        stream.made_at = now;
        out.push_back(OpenGate{primary, durable.term, upstream->postgres, true});
    }
}

// The other standbys get a moment to connect, so that a query or a pause ends only where that is needed.
bool Node::Impl::replay_blocks_commits(Instant at) const {
    if (role != Role::standby || following.history.empty() || local.streaming)
        return false;
    const std::vector<NodeId> &set = configuration().sync.set;
    if (!contains(set, durable.self) || stream.primary_heard < following.no_stream_since + stream_patience() / 2)
        return false;
    const auto streams = [&](NodeId id) { return id != durable.self && id != primary && liveness(id, at) == Liveness::alive && state_of(id).streaming; };
    return std::cmp_less(std::ranges::count_if(set, streams), min_sync_standbys());
}

// The primary lives and yet sends nothing.  A moment of that is part of every failover.
void Node::Impl::tell_of_refusal(const std::string &error) {
    if (role != Role::standby || !following.gate_open || local.streaming) {
        const bool again = stream.refusal_told && role == Role::standby && following.gate_open;
        stream.refused_since = never;
        stream.refusal_told = false;
        if (again) {
            reason = "follows " + name_of(primary);
            note("stream_returned", "receives WAL from " + name_of(primary) + " again");
        }
        return;
    }
    const std::string why = error.empty() && stream.silence >= answer_due() ? "PostgreSQL does not answer there" : error;
    if (why.empty() || liveness(primary, now) != Liveness::alive)
        return;
    stream.refused_since = std::min(stream.refused_since, now);
    if (now - stream.refused_since < stream_patience())
        return;
    reason = "gets no WAL from " + name_of(primary) + ": " + why;
    if (!stream.refusal_told)
        note("stream_lost", reason);
    stream.refusal_told = true;
}

} // namespace pg_ha
