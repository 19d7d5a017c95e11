// SPDX-License-Identifier: PostgreSQL
//
// What messages and the stored state are made of, and its limits.  The rules for decoding, at the head of
// codec.cpp, hold here too: nothing is believed that is out of bounds, and nothing throws.
#include "codec_parts.hpp"

#include "core/planted.hpp"
#include "core/settings.hpp"
#include "core/short_text.hpp"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <limits>
#include <string_view>

namespace pg_ha::codec {

namespace {

constexpr std::size_t name_bytes_max = 63;
constexpr std::size_t host_bytes_max = 255;
constexpr std::size_t reason_bytes_max = 200;
constexpr int rumours_max = 64;
constexpr std::size_t unknown_bytes_max = 512; // a record with it still fits the state file

// Hosts go into connection strings: no quotes, blanks or backslashes, whoever sent them.
bool decode_host(const std::string &text, std::string &out) {
    const auto allowed = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == ':' ||
               c == '-' || c == '_' || c == '%' || c == '/';
    };
    if (text.size() > host_bytes_max || !std::all_of(text.begin(), text.end(), allowed))
        return false;
    out = text;
    return true;
}

// The version rule of the record: whoever does not know a field passes it on as it came.  Else members would have different
// records of one version.
bool get_unknown(const google::protobuf::MessageLite &in, int last_known, std::string &out) {
    using google::protobuf::internal::WireFormatLite;
    const std::string bytes = in.SerializeAsString();
    google::protobuf::io::CodedInputStream stream(reinterpret_cast<const std::uint8_t *>(bytes.data()), static_cast<int>(bytes.size()));
    for (int begin = 0; const std::uint32_t tag = stream.ReadTag(); begin = stream.CurrentPosition()) {
        if (!WireFormatLite::SkipField(&stream, tag))
            return false;
        if (WireFormatLite::GetTagFieldNumber(tag) > last_known && !planted(Bug::unknown_fields_dropped))
            out.append(bytes, static_cast<std::size_t>(begin), static_cast<std::size_t>(stream.CurrentPosition() - begin));
    }
    return out.size() <= unknown_bytes_max;
}

} // namespace

bool decode_name(const std::string &text, std::string &out) {
    const auto allowed = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
    };
    if (text.size() > name_bytes_max || !std::all_of(text.begin(), text.end(), allowed))
        return false;
    out = text;
    return true;
}

// ---- endpoint, member, configuration ------------------------------------------------------------

void put(wire::Endpoint &out, const Endpoint &in) {
    out.set_host(in.host);
    out.set_port(in.port);
}

bool get(const wire::Endpoint &in, Endpoint &out) {
    if (in.port() > std::numeric_limits<std::uint16_t>::max())
        return false;
    out.port = static_cast<std::uint16_t>(in.port());
    return decode_host(in.host(), out.host);
}

void put(wire::Member &out, const Member &in) {
    out.set_id(raw(in.id));
    out.set_name(in.name);
    out.set_kind(static_cast<std::uint32_t>(in.kind));
    out.set_voter(in.voter);
    put(*out.mutable_peer(), in.peer);
    put(*out.mutable_postgres(), in.postgres);
    out.set_priority(in.priority);
    out.MergeFromString(in.unknown);
}

bool get(const wire::Member &in, Member &out) {
    if (in.id() == 0 || in.priority() > std::numeric_limits<std::uint16_t>::max())
        return false;
    out.id = static_cast<NodeId>(in.id());
    out.voter = in.voter();
    out.priority = static_cast<std::uint16_t>(in.priority());
    return decode_name(in.name(), out.name) && decode_enum(in.kind(), MemberKind::witness, out.kind) &&
           get(in.peer(), out.peer) && get(in.postgres(), out.postgres) && get_unknown(in, wire::Member::kPriorityFieldNumber, out.unknown);
}

void put(wire::Configuration &out, const Configuration &in) {
    out.set_cluster_high(in.cluster.high);
    out.set_cluster_low(in.cluster.low);
    out.set_system_identifier(in.system_identifier);
    out.set_version_term(raw(in.version.term));
    out.set_version_index(in.version.index);
    for (const Member &member : in.members)
        put(*out.add_members(), member);
    for (const NodeId id : in.sync.set)
        out.add_sync_set(raw(id));
    out.set_sync_quorum(in.sync.quorum);
    out.set_synchronous(in.synchronous);
    out.set_lease_ns(in.lease.count());
    out.set_lease_learned(in.lease_learned);
    out.set_paused(in.paused);
    out.set_recorded_by(raw(in.recorded_by));
    if (in.heartbeat_interval)
        out.set_heartbeat_ns(in.heartbeat_interval->count());
    if (in.min_sync_standbys)
        out.set_min_sync_standbys(*in.min_sync_standbys);
    if (in.retention_mb)
        out.set_retention_mb(static_cast<std::uint32_t>(*in.retention_mb));
    if (in.retention_s)
        out.set_retention_s(*in.retention_s);
    for (const auto &[member, reason] : in.fences) {
        wire::Fence *fence = out.add_fences();
        fence->set_member(member);
        fence->set_reason(reason);
    }
    out.MergeFromString(in.unknown);
}

bool get(const wire::Configuration &in, Configuration &out) {
    if (in.members_size() > static_cast<int>(members_max) || in.sync_set_size() > static_cast<int>(members_max))
        return false;
    // Nothing is acknowledged by nobody: a quorum of 0 would say so.
    if (in.sync_quorum() < 1 || in.sync_quorum() > members_max)
        return false;
    out.cluster = {in.cluster_high(), in.cluster_low()};
    out.system_identifier = in.system_identifier();
    out.version = {static_cast<Term>(in.version_term()), in.version_index()};
    out.members.resize(static_cast<std::size_t>(in.members_size()));
    for (int i = 0; i < in.members_size(); ++i) {
        if (i > 0 && in.members(i).id() <= in.members(i - 1).id())
            return false;
        if (!get(in.members(i), out.members[static_cast<std::size_t>(i)]))
            return false;
    }
    out.sync.set.reserve(static_cast<std::size_t>(in.sync_set_size()));
    for (int i = 0; i < in.sync_set_size(); ++i) {
        if (in.sync_set(i) == 0 || (i > 0 && in.sync_set(i) <= in.sync_set(i - 1)))
            return false;
        out.sync.set.push_back(static_cast<NodeId>(in.sync_set(i)));
    }
    out.sync.quorum = static_cast<std::uint16_t>(in.sync_quorum());
    out.synchronous = in.synchronous();
    out.paused = in.paused();
    out.recorded_by = static_cast<NodeId>(in.recorded_by());
    if (in.lease_ns() < 0 || in.lease_ns() > lease_most.count())
        return false;
    out.lease = Duration{in.lease_ns()};
    out.lease_learned = in.lease_learned();
    if (in.has_heartbeat_ns() && (in.heartbeat_ns() < heartbeat_interval_least.count() || in.heartbeat_ns() > lease_most.count()))
        return false;
    if (in.has_heartbeat_ns())
        out.heartbeat_interval = Duration{in.heartbeat_ns()};
    if (in.min_sync_standbys() >= members_max)
        return false;
    if (in.has_min_sync_standbys())
        out.min_sync_standbys = static_cast<std::uint16_t>(in.min_sync_standbys());
    if (in.retention_mb() > static_cast<std::uint32_t>(std::numeric_limits<std::int32_t>::max()) || in.retention_s() < -1)
        return false;
    if (in.has_retention_mb())
        out.retention_mb = static_cast<std::int32_t>(in.retention_mb());
    if (in.has_retention_s())
        out.retention_s = in.retention_s();
    if (in.fences_size() > static_cast<int>(members_max))
        return false;
    for (const wire::Fence &fence : in.fences()) {
        std::string member;
        if (!decode_name(fence.member(), member) || fence.reason().size() > fence_reason_max)
            return false;
        out.fences.insert_or_assign(member, fence.reason());
    }
    return get_unknown(in, wire::Configuration::kLeaseLearnedFieldNumber, out.unknown);
}

// ---- reports --------------------------------------------------------------------------------------

namespace {

bool get(const wire::Links &in, std::vector<LinkReport> &out) {
    const int count = in.peer_size();
    if (count > static_cast<int>(members_max) || in.rtt_us_size() != count || in.last_heard_ms_size() != count ||
        in.missed_size() != count)
        return false;
    out.resize(static_cast<std::size_t>(count));
    for (int i = 0; i < count; ++i)
        out[static_cast<std::size_t>(i)] = {static_cast<NodeId>(in.peer(i)), in.rtt_us(i), in.last_heard_ms(i),
                                            in.missed(i)};
    return true;
}

bool get(const wire::Rejoins &in, std::vector<RejoinSeen> &out) {
    const int count = in.member_size();
    if (count > static_cast<int>(rejoins_max) || in.clone_size() != count || in.percent_size() != count ||
        in.total_mb_size() != count)
        return false;
    for (int i = 0; i < count; ++i) {
        if (in.percent(i) > 100)
            return false;
        out.push_back({static_cast<NodeId>(in.member(i)), in.clone(i), in.percent(i), in.total_mb(i)});
    }
    return true;
}

void put(wire::Fitness &out, const Fitness &in) {
    out.set_defects(in.defects);
    out.set_detail(in.detail);
    out.set_cannot_serve(!in.can_serve);
    out.set_flush_unproven(in.flush_unproven);
    out.set_schema_unchecked(in.schema_unchecked);
    out.set_missing_slots(in.missing_slots);
    out.set_candidacy(static_cast<std::uint32_t>(in.candidacy));
    out.set_promotion_ms(static_cast<std::uint32_t>(std::min<std::int64_t>(in.promotion_time / std::chrono::milliseconds(1), UINT32_MAX)));
}

bool get(const wire::Fitness &in, Fitness &out) {
    if (in.detail().size() > fitness_detail_max)
        return false;
    out.defects = in.defects();
    out.detail = in.detail();
    out.can_serve = !in.cannot_serve();
    out.flush_unproven = in.flush_unproven();
    out.schema_unchecked = in.schema_unchecked();
    out.missing_slots = in.missing_slots();
    out.promotion_time = std::chrono::milliseconds(in.promotion_ms());
    return decode_enum(in.candidacy(), Candidacy::impossible, out.candidacy);
}

bool get_connections(const wire::MemberReport &in, std::vector<ConnectionProbe> &out) {
    if (in.answered_size() + in.unanswered_size() > static_cast<int>(connection_probes_max))
        return false;
    for (const std::uint64_t member : in.answered())
        out.push_back({static_cast<NodeId>(member), true});
    for (const std::uint64_t member : in.unanswered())
        out.push_back({static_cast<NodeId>(member), false});
    return true;
}

// A later version may know more of them.
bool get_parameters(const wire::MemberReport &in, RecoveryParameters &out) {
    const std::size_t count = static_cast<std::size_t>(in.parameters_size());
    if (count > members_max)
        return false;
    for (std::size_t i = 0; i < std::min(count, out.size()); ++i)
        out[i] = in.parameters(static_cast<int>(i));
    return true;
}

} // namespace

void put(wire::MemberReport &out, const MemberReport &in) {
    out.set_id(raw(in.id));
    out.set_incarnation(raw(in.incarnation));
    out.set_instance(raw(in.instance));
    out.set_saves(in.saves);
    out.set_sequence(in.sequence);
    out.set_refutations(in.refutations);
    out.set_role(static_cast<std::uint32_t>(in.role));
    out.set_term(raw(in.term));
    out.set_in_recovery(in.local.in_recovery);
    out.set_position_known(in.local.position_known);
    out.set_position_timeline(raw(in.local.position.timeline));
    out.set_position_lsn(raw(in.local.position.lsn));
    out.set_replayed(raw(in.local.replayed));
    out.set_streaming(in.local.streaming);
    out.set_replay_lag_ms(in.local.replay_lag_ms);
    out.set_unpromotable(!in.local.promotable);
    out.set_reads_only(in.reads_only);
    out.set_keeps_record(true); // without it, release 1.6 takes the sender for 1.0
    out.set_zone(in.zone);
    out.set_two_zones(in.two_zones);
    out.set_cannot_save(in.cannot_save);
    out.set_may_lead(in.may_lead);
    out.set_flush_ms(static_cast<std::uint32_t>(in.flush_time / std::chrono::milliseconds(1)));
    out.set_lost_timeline(raw(in.local.lost.timeline));
    out.set_lost_lsn(raw(in.local.lost.lsn));
    out.set_acknowledged_timeline(raw(in.local.evidence.acknowledged.timeline));
    out.set_acknowledged_lsn(raw(in.local.evidence.acknowledged.lsn));
    out.set_reason(shortened(in.reason, reason_bytes_max));
    if (in.parameters != RecoveryParameters{})
        for (const std::uint32_t parameter : in.parameters)
            out.add_parameters(parameter);
    for (const RejoinSeen &rejoin : in.rejoins) {
        wire::Rejoins &rejoins = *out.mutable_rejoins();
        rejoins.add_member(raw(rejoin.member));
        rejoins.add_clone(rejoin.clone);
        rejoins.add_percent(rejoin.percent);
        rejoins.add_total_mb(rejoin.total_mb);
    }
    if (in.fitness)
        put(*out.mutable_fitness(), *in.fitness);
    for (const ConnectionProbe &probe : in.connections)
        (probe.answered ? out.mutable_answered() : out.mutable_unanswered())->Add(raw(probe.member));
    if (in.links.empty())
        return;
    wire::Links &links = *out.mutable_links();
    const int count = static_cast<int>(in.links.size());
    links.mutable_peer()->Reserve(count);
    links.mutable_rtt_us()->Reserve(count);
    links.mutable_last_heard_ms()->Reserve(count);
    links.mutable_missed()->Reserve(count);
    for (const LinkReport &link : in.links) {
        links.add_peer(raw(link.peer));
        links.add_rtt_us(link.rtt_us);
        links.add_last_heard_ms(link.last_heard_ms);
        links.add_missed(link.missed);
    }
}

bool get(const wire::MemberReport &in, MemberReport &out) {
    if (in.reason().size() > reason_bytes_max || !decode_enum(in.role(), Role::stopping, out.role) ||
        !get_parameters(in, out.parameters) || !decode_name(in.zone(), out.zone) || (in.has_rejoins() && !get(in.rejoins(), out.rejoins)))
        return false;
    if ((in.has_fitness() && !get(in.fitness(), out.fitness.emplace())) || !get_connections(in, out.connections))
        return false;
    out.id = static_cast<NodeId>(in.id());
    out.incarnation = static_cast<Incarnation>(in.incarnation());
    out.instance = static_cast<Instance>(in.instance());
    out.saves = in.saves();
    out.sequence = in.sequence();
    out.term = static_cast<Term>(in.term());
    out.refutations = in.refutations();
    out.flush_time = std::chrono::milliseconds(in.flush_ms());
    out.local.in_recovery = in.in_recovery();
    out.local.position_known = in.position_known();
    out.local.position = {static_cast<Timeline>(in.position_timeline()), static_cast<Lsn>(in.position_lsn())};
    out.local.replayed = static_cast<Lsn>(in.replayed());
    out.local.streaming = in.streaming();
    out.local.replay_lag_ms = in.replay_lag_ms();
    out.local.promotable = !in.unpromotable();
    out.reads_only = in.reads_only();
    out.two_zones = in.two_zones();
    out.cannot_save = in.cannot_save();
    out.may_lead = in.may_lead();
    out.local.lost = {static_cast<Timeline>(in.lost_timeline()), static_cast<Lsn>(in.lost_lsn())};
    out.local.evidence.acknowledged = {static_cast<Timeline>(in.acknowledged_timeline()), static_cast<Lsn>(in.acknowledged_lsn())};
    out.reason = in.reason();
    return !in.has_links() || get(in.links(), out.links);
}

// ---- rumours --------------------------------------------------------------------------------------

void put(wire::Rumours &out, const std::vector<Rumour> &in) {
    for (const Rumour &rumour : in) {
        out.add_member(raw(rumour.member));
        out.add_incarnation(raw(rumour.life.incarnation));
        out.add_refutations(rumour.life.refutations);
        out.add_state(static_cast<std::uint32_t>(rumour.state));
        out.add_accuser(raw(rumour.accuser));
    }
}

bool get(const wire::Rumours &in, std::vector<Rumour> &out) {
    const int count = in.member_size();
    if (count > rumours_max || in.incarnation_size() != count || in.refutations_size() != count ||
        in.state_size() != count || in.accuser_size() != count)
        return false;
    out.resize(static_cast<std::size_t>(count));
    for (int i = 0; i < count; ++i) {
        Rumour &rumour = out[static_cast<std::size_t>(i)];
        rumour.member = static_cast<NodeId>(in.member(i));
        rumour.life = {static_cast<Incarnation>(in.incarnation(i)), in.refutations(i)};
        rumour.accuser = static_cast<NodeId>(in.accuser(i));
        if (!decode_enum(in.state(i), Liveness::unreachable, rumour.state))
            return false;
    }
    return true;
}

} // namespace pg_ha::codec
