// SPDX-License-Identifier: PostgreSQL
//
// Core structs <-> wire.proto.  Every decode_ function returns false for a value that the core must
// never see: text too long or with characters that could end up in a connection string, counts
// above the limits, enumerations out of range, members or sync set not in strictly ascending order
// (a member named twice would be counted twice).
//
// Decoding must never throw on bad input, and never keep more memory than a small multiple of the
// bytes it was given.  Both directions reuse one protobuf object each, whose strings and rows keep
// their memory: 32 peers at five heartbeats a second should not cost thousands of allocations.
// Round trips are tested in tests/codec_test.cpp, limits in tests/codec_bounds_test.cpp.
#include "codec.hpp"

#include "codec_parts.hpp"
#include "core/release.hpp"
#include "core/settings.hpp"
#include "outside.hpp"

namespace pg_ha {

namespace {

using codec::decode_enum;
using codec::get;
using codec::put;

constexpr std::size_t reuse_bytes_max = 8192; // memory for larger messages is not kept

// The thread's one object of this type, empty.  Nothing here nests, so it is never in use twice.
template <typename Wire> class Reused {
public:
    Reused() : wire_(instance()) { wire_.Clear(); }
    ~Reused() {
        if (bytes_ > reuse_bytes_max)
            wire_ = Wire();
    }
    Reused(const Reused &) = delete;
    Reused &operator=(const Reused &) = delete;

    Wire &operator*() { return wire_; }
    bool parse(std::string_view bytes) {
        const bool whole = bytes.size() <= frame_bytes_max && wire_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
        bytes_ = whole ? bytes.size() : SIZE_MAX; // a length that lied has reserved up to 50 MB
        return whole;
    }
    std::string serialize() {
        std::string out = wire_.SerializeAsString();
        bytes_ = out.size();
        return out;
    }

private:
    static Wire &instance() {
        static thread_local Wire wire;
        return wire;
    }
    Wire &wire_;
    std::size_t bytes_ = 0;
};

// ---- rows and rumours, of heartbeats and their answers ------------------------------------------------

template <typename Wire> void put_news(Wire &out, const std::vector<MemberReport> &table, const std::vector<Rumour> &rumours) {
    out.mutable_table()->Reserve(static_cast<int>(table.size()));
    for (const MemberReport &row : table)
        put(*out.add_table(), row);
    if (!rumours.empty())
        put(*out.mutable_rumours(), rumours);
}

template <typename Wire> bool get_news(const Wire &in, std::vector<MemberReport> &table, std::vector<Rumour> &rumours) {
    if (in.table_size() > static_cast<int>(members_max))
        return false;
    table.resize(static_cast<std::size_t>(in.table_size()));
    for (int i = 0; i < in.table_size(); ++i)
        if (!get(in.table(i), table[static_cast<std::size_t>(i)]))
            return false;
    return !in.has_rumours() || get(in.rumours(), rumours);
}

// ---- what a member tells of its surroundings ----------------------------------------------------------------

template <typename Wire> void put_outside(Wire &heartbeat) {
    const Outside &own = outside_board().own();
    if (own == Outside{})
        return;
    wire::Outside &out = *heartbeat.mutable_outside();
    out.set_archived_timeline(raw(own.archived.timeline));
    out.set_archived_lsn(raw(own.archived.lsn));
    out.set_slots_known(own.slots.has_value());
    out.set_http_port(own.http_port);
    // Unknown values at the end take no space.
    const auto &codes = own.resources.codes;
    out.mutable_resources()->Add(codes.begin(), std::find_if(codes.rbegin(), codes.rend(), std::identity()).base());
    out.set_resources_age_s(own.resources.age_s);
    for (const RequestDigest &digest : own.authorizations)
        out.add_authorizations(digest.data(), digest.size());
    for (const NodeId member : own.readiness.refused_by)
        out.add_refused_by(raw(member));
    out.mutable_profile()->Add(own.readiness.profile.begin(), own.readiness.profile.end());
    out.set_profile_round(own.readiness.round);
    out.set_weak_commits(own.readiness.weak_commits);
    out.set_reserves_transactions(own.reserves_transactions);
    out.set_failed_role(own.failed_role);
    out.set_failed_database(own.failed_database);
    out.set_checkpoint_redo(raw(own.checkpoint_redo));
    out.set_successor(raw(own.successor));
    out.set_tries_schema(own.schema.has_value());
    if (own.schema)
        for (const SchemaResult &result : *own.schema)
            out.add_schema_results(std::uint64_t{result.key} << 32 | result.outcome);
    out.mutable_failover_slots()->Add(own.logical_slots.for_failover.begin(), own.logical_slots.for_failover.end());
    out.set_slots_at_risk(own.logical_slots.at_risk);
    out.mutable_slot_copies()->Add(own.logical_slots.copies.begin(), own.logical_slots.copies.end());
    out.set_synchronizes_slots(own.logical_slots.synchronizes);
    for (const std::string &name : own.logical_slots.remembered)
        out.add_remembered_slots(name);
    out.set_slots_lost(own.logical_slots.lost);
    out.set_accepts_slot_risk(own.logical_slots.accepts_risk);
    out.set_catalog_xmin(own.logical_slots.catalog_xmin);
    out.set_slots_copied_at(raw(own.logical_slots.copied_at));
    out.set_trouble_of_writes(own.troubles.of_writes);
    out.set_warnings(own.troubles.warnings);
    out.set_is_read_only(own.troubles.is_read_only);
    out.set_accepts_read_only(own.troubles.accepts_read_only);
    out.set_refuses_reads(own.troubles.refuses_reads);
    out.set_follower(own.follower);
    if (own.logical_slots.digest)
        out.set_slot_digest(*own.logical_slots.digest);
    if (own.switchover) {
        wire::RelayedSwitchover &switchover = *out.mutable_switchover();
        switchover.set_id(own.switchover->id);
        switchover.set_term(raw(own.switchover->term));
        switchover.set_target(raw(own.switchover->target));
        switchover.set_ends_lock_holders(own.switchover->ends_lock_holders);
        if (own.switchover->refusal)
            switchover.set_refusal(*own.switchover->refusal);
    }
    if (own.slots)
        for (const OuterSlot &slot : *own.slots) {
            const bool is_further = out.slot_name_size() == 32;
            *(is_further ? out.add_further_slot_name() : out.add_slot_name()) = slot.name;
            (is_further ? out.mutable_further_slot_lsn() : out.mutable_slot_lsn())->Add(raw(slot.lsn));
        }
}

template <class Names, class Lsns> bool get_slots(const Names &names, const Lsns &lsns, std::vector<OuterSlot> &out) {
    if (names.size() != lsns.size() || out.size() + static_cast<std::size_t>(names.size()) > shared_slots_max)
        return false;
    for (int i = 0; i < names.size(); ++i)
        if (names[i].empty() || !codec::decode_name(names[i], out.emplace_back(OuterSlot{"", Lsn{lsns[i]}}).name))
            return false;
    return true;
}

bool get(const wire::Outside &in, Outside &out) {
    if (in.http_port() > UINT16_MAX)
        return false;
    out.archived = {static_cast<Timeline>(in.archived_timeline()), static_cast<Lsn>(in.archived_lsn())};
    out.http_port = static_cast<std::uint16_t>(in.http_port());
    // ResourceReport treats a code outside its range as unknown, so a bad measurement costs no heartbeat.
    std::copy_n(in.resources().begin(), std::min<std::size_t>(in.resources().size(), resource_count), out.resources.codes.begin());
    out.resources.age_s = in.resources_age_s();
    for (const std::string &digest : in.authorizations())
        if (digest.size() == sizeof(RequestDigest) && out.authorizations.size() < authorizations_max)
            std::copy(digest.begin(), digest.end(), out.authorizations.emplace_back().begin());
    for (const std::uint64_t member : in.refused_by())
        if (out.readiness.refused_by.size() < readiness_entries_max)
            out.readiness.refused_by.push_back(static_cast<NodeId>(member));
    out.readiness.profile.assign(in.profile().begin(), in.profile().begin() + std::min<int>(in.profile_size(), readiness_entries_max));
    out.readiness.round = in.profile_round();
    out.readiness.weak_commits = in.weak_commits();
    out.reserves_transactions = in.reserves_transactions();
    out.failed_role = in.failed_role();
    out.failed_database = in.failed_database();
    out.checkpoint_redo = static_cast<Lsn>(in.checkpoint_redo());
    out.successor = static_cast<NodeId>(in.successor());
    if (in.tries_schema())
        out.schema.emplace();
    for (const std::uint64_t result : in.schema_results())
        if (out.schema && out.schema->size() < schema_results_max)
            out.schema->push_back({static_cast<std::uint32_t>(result >> 32), static_cast<std::uint32_t>(result)});
    const auto keys = [](const auto &all) { return std::vector<std::uint32_t>(all.begin(), all.begin() + std::min<int>(all.size(), shared_slots_max)); };
    out.logical_slots = {keys(in.failover_slots()), in.slots_at_risk(), keys(in.slot_copies()), in.synchronizes_slots()};
    out.logical_slots.lost = in.slots_lost();
    out.logical_slots.accepts_risk = in.accepts_slot_risk();
    out.logical_slots.catalog_xmin = in.catalog_xmin();
    out.logical_slots.copied_at = Lsn{in.slots_copied_at()};
    out.troubles = {in.trouble_of_writes().substr(0, trouble_bytes_max), in.warnings().substr(0, trouble_bytes_max),
                    in.is_read_only(), in.accepts_read_only(), in.refuses_reads()};
    out.follower = in.follower();
    if (in.has_slot_digest())
        out.logical_slots.digest = in.slot_digest();
    for (const std::string &name : in.remembered_slots())
        if (out.logical_slots.remembered.size() < shared_slots_max && !codec::decode_name(name, out.logical_slots.remembered.emplace_back()))
            return false;
    if (const wire::RelayedSwitchover &switchover = in.switchover(); in.has_switchover()) {
        out.switchover = {switchover.id(), static_cast<Term>(switchover.term()), static_cast<NodeId>(switchover.target())};
        out.switchover->ends_lock_holders = switchover.ends_lock_holders();
        if (switchover.has_refusal())
            out.switchover->refusal = switchover.refusal().substr(0, relayed_refusal_bytes_max);
    }
    return !in.slots_known() || (get_slots(in.slot_name(), in.slot_lsn(), out.slots.emplace()) &&
                                 get_slots(in.further_slot_name(), in.further_slot_lsn(), *out.slots));
}

template <typename Wire> bool hear_outside(const Wire &heartbeat, NodeId from) {
    Outside said;
    if (!get(heartbeat.outside(), said))
        return false;
    outside_board().heard(from, std::move(said));
    return true;
}

// ---- bodies ---------------------------------------------------------------------------------------

std::uint64_t nanoseconds(Instant instant) { return static_cast<std::uint64_t>(instant.time_since_epoch().count()); }

bool decode_instant(std::uint64_t nanoseconds, Instant &out) {
    if (nanoseconds > static_cast<std::uint64_t>(Duration::max().count()))
        return false;
    out = Instant(Duration(static_cast<Duration::rep>(nanoseconds)));
    return true;
}

bool decode_promise(std::int64_t nanoseconds, Duration &out) {
    out = Duration{nanoseconds};
    return out >= Duration{0} && out <= lease_most;
}

void put(wire::Message &message, const Heartbeat &in) {
    wire::Heartbeat &out = *message.mutable_heartbeat();
    out.set_sent_ns(nanoseconds(in.sent));
    out.set_wants_reply(in.wants_reply);
    out.set_asks_nothing(in.asks_nothing);
    out.set_promise_ns(in.promise.count());
    out.set_primary(raw(in.primary));
    out.set_config_version_term(raw(in.config_version.term));
    out.set_config_version_index(in.config_version.index);
    if (in.configuration)
        put(*out.mutable_configuration(), *in.configuration);
    if (!in.history.empty()) {
        wire::History &history = *out.mutable_history();
        for (const TimelineEnd &entry : in.history) {
            history.add_timeline(raw(entry.timeline));
            history.add_end(raw(entry.end));
        }
    }
    out.set_history_confirmed(raw(in.history_confirmed));
    out.set_acknowledged_timeline(raw(in.evidence.acknowledged.timeline));
    out.set_acknowledged_lsn(raw(in.evidence.acknowledged.lsn));
    out.set_forced_timeline(raw(in.evidence.forced));
    out.set_successor(raw(in.successor));
    put(*out.mutable_self(), in.self);
    put_news(out, in.table, in.rumours);
    put_outside(out);
}

bool get(const wire::Heartbeat &in, Heartbeat &out) {
    const int history_count = in.history().timeline_size();
    if (history_count > static_cast<int>(history_entries_max) || in.history().end_size() != history_count ||
        !decode_instant(in.sent_ns(), out.sent) || !decode_promise(in.promise_ns(), out.promise))
        return false;
    out.wants_reply = in.wants_reply();
    out.asks_nothing = in.asks_nothing();
    out.primary = static_cast<NodeId>(in.primary());
    out.config_version = {static_cast<Term>(in.config_version_term()), in.config_version_index()};
    if (in.has_configuration() && !get(in.configuration(), out.configuration.emplace()))
        return false;
    out.history.reserve(static_cast<std::size_t>(history_count));
    for (int i = 0; i < history_count; ++i)
        out.history.push_back(
            {static_cast<Timeline>(in.history().timeline(i)), static_cast<Lsn>(in.history().end(i))});
    out.history_confirmed = static_cast<Lsn>(in.history_confirmed());
    out.evidence.acknowledged = {static_cast<Timeline>(in.acknowledged_timeline()), static_cast<Lsn>(in.acknowledged_lsn())};
    out.evidence.forced = static_cast<Timeline>(in.forced_timeline());
    out.successor = static_cast<NodeId>(in.successor());
    return get(in.self(), out.self) && get_news(in, out.table, out.rumours) && hear_outside(in, out.self.id);
}

void put(wire::Message &message, const HeartbeatReply &in) {
    wire::HeartbeatReply &out = *message.mutable_heartbeat_reply();
    out.set_sent_ns(nanoseconds(in.sent));
    out.set_follows(in.follows);
    out.set_from_keepalive(in.from_keepalive);
    out.set_config_version_term(raw(in.config_version.term));
    out.set_config_version_index(in.config_version.index);
    put(*out.mutable_self(), in.self);
    put_news(out, in.table, in.rumours);
    put_outside(out);
    out.set_promised_ns(in.promised.count());
}

bool get(const wire::HeartbeatReply &in, HeartbeatReply &out) {
    if (!decode_instant(in.sent_ns(), out.sent) || !decode_promise(in.promised_ns(), out.promised))
        return false;
    out.follows = in.follows();
    out.from_keepalive = in.from_keepalive();
    out.config_version = {static_cast<Term>(in.config_version_term()), in.config_version_index()};
    return get(in.self(), out.self) && get_news(in, out.table, out.rumours) && hear_outside(in, out.self.id);
}

void put(wire::Message &message, const VoteRequest &in) {
    wire::VoteRequest &out = *message.mutable_vote_request();
    out.set_pre(in.pre);
    out.set_term(raw(in.term));
    out.set_position_timeline(raw(in.position.timeline));
    out.set_position_lsn(raw(in.position.lsn));
    out.set_incomplete_timeline(raw(in.incomplete_to.timeline));
    out.set_incomplete_lsn(raw(in.incomplete_to.lsn));
    out.set_resigned(raw(in.resigned.term));
    out.set_resigned_incarnation(raw(in.resigned.incarnation));
    out.set_config_version_term(raw(in.config_version.term));
    out.set_config_version_index(in.config_version.index);
}

bool get(const wire::VoteRequest &in, VoteRequest &out) {
    out.pre = in.pre();
    out.term = static_cast<Term>(in.term());
    out.position = {static_cast<Timeline>(in.position_timeline()), static_cast<Lsn>(in.position_lsn())};
    out.incomplete_to = {static_cast<Timeline>(in.incomplete_timeline()), static_cast<Lsn>(in.incomplete_lsn())};
    out.resigned = {static_cast<Term>(in.resigned()), static_cast<Incarnation>(in.resigned_incarnation())};
    out.config_version = {static_cast<Term>(in.config_version_term()), in.config_version_index()};
    return true;
}

void put(wire::Message &message, const VoteReply &in) {
    wire::VoteReply &out = *message.mutable_vote_reply();
    out.set_pre(in.pre);
    out.set_term(raw(in.term));
    out.set_granted(in.granted);
    out.set_refusal(static_cast<std::uint32_t>(in.refusal));
    out.set_position_timeline(raw(in.position.timeline));
    out.set_position_lsn(raw(in.position.lsn));
    if (in.configuration)
        put(*out.mutable_configuration(), *in.configuration);
}

bool get(const wire::VoteReply &in, VoteReply &out) {
    out.pre = in.pre();
    out.term = static_cast<Term>(in.term());
    out.granted = in.granted();
    out.position = {static_cast<Timeline>(in.position_timeline()), static_cast<Lsn>(in.position_lsn())};
    if (in.has_configuration() && !get(in.configuration(), out.configuration.emplace()))
        return false;
    return decode_enum(in.refusal(), Refusal::storage_failed, out.refusal);
}

void put(wire::Message &message, const Resign &in) {
    message.mutable_resign()->set_clean(in.clean);
    message.mutable_resign()->set_successor(raw(in.successor));
    message.mutable_resign()->set_wal_end(raw(in.wal_end));
}

bool get(const wire::Resign &in, Resign &out) {
    out.clean = in.clean();
    out.successor = static_cast<NodeId>(in.successor());
    out.wal_end = static_cast<Lsn>(in.wal_end());
    return true;
}

void put(wire::Message &message, const StandNow &) { message.mutable_stand_now(); }

bool get(const wire::StandNow &, StandNow &) { return true; }

void put(wire::Message &message, const JoinRequest &in) {
    wire::JoinRequest &out = *message.mutable_join_request();
    put(*out.mutable_self(), in.self);
    out.set_system_identifier(in.system_identifier);
}

bool get(const wire::JoinRequest &in, JoinRequest &out) {
    out.system_identifier = in.system_identifier();
    return get(in.self(), out.self);
}

void put(wire::Message &message, const Rejected &in) {
    wire::Rejected &out = *message.mutable_rejected();
    out.set_why(static_cast<std::uint32_t>(in.why));
    out.set_incarnation(raw(in.incarnation));
    out.set_instance(raw(in.instance));
}

bool get(const wire::Rejected &in, Rejected &out) {
    out.incarnation = static_cast<Incarnation>(in.incarnation());
    out.instance = static_cast<Instance>(in.instance());
    return decode_enum(in.why(), last_rejection, out.why);
}

void put(wire::Message &message, const IndirectProbe &in) { message.mutable_indirect_probe()->set_target(raw(in.target)); }

bool get(const wire::IndirectProbe &in, IndirectProbe &out) {
    out.target = static_cast<NodeId>(in.target());
    return true;
}

void put(wire::Message &message, const IndirectReply &in) {
    message.mutable_indirect_reply()->set_target(raw(in.target));
    message.mutable_indirect_reply()->set_reached(in.reached);
}

bool get(const wire::IndirectReply &in, IndirectReply &out) {
    out.target = static_cast<NodeId>(in.target());
    out.reached = in.reached();
    return true;
}

void put(wire::Message &message, const WalRequest &in) {
    message.mutable_wal_request()->set_timeline(raw(in.from.timeline));
    message.mutable_wal_request()->set_lsn(raw(in.from.lsn));
}

bool get(const wire::WalRequest &in, WalRequest &out) {
    out.from = {static_cast<Timeline>(in.timeline()), static_cast<Lsn>(in.lsn())};
    return true;
}

void put(wire::Message &message, const WalChunk &in) {
    wire::WalChunk &out = *message.mutable_wal_chunk();
    out.set_timeline(raw(in.from.timeline));
    out.set_lsn(raw(in.from.lsn));
    out.set_end(raw(in.end));
    out.set_wal(in.bytes);
}

bool get(const wire::WalChunk &in, WalChunk &out) {
    if (in.wal().size() > wal_chunk_bytes_max || in.end() < in.lsn() || in.wal().size() > in.end() - in.lsn())
        return false;
    out = {{static_cast<Timeline>(in.timeline()), static_cast<Lsn>(in.lsn())}, static_cast<Lsn>(in.end()), in.wal()};
    return true;
}

// Decode in place: a heartbeat is too large to be built first and moved into the variant.
template <typename T, typename Wire> bool get_body(const Wire &in, Body &out) { return get(in, out.emplace<T>()); }

bool get_body(const wire::Message &in, Body &out) {
    const int bodies = in.has_heartbeat() + in.has_heartbeat_reply() + in.has_vote_request() + in.has_vote_reply() +
                       in.has_resign() + in.has_stand_now() + in.has_join_request() + in.has_rejected() +
                       in.has_indirect_probe() + in.has_indirect_reply() + in.has_wal_request() + in.has_wal_chunk();
    if (bodies != 1) // none: a body that only newer members know
        return false;
    if (in.has_heartbeat())
        return get_body<Heartbeat>(in.heartbeat(), out);
    if (in.has_heartbeat_reply())
        return get_body<HeartbeatReply>(in.heartbeat_reply(), out);
    if (in.has_vote_request())
        return get_body<VoteRequest>(in.vote_request(), out);
    if (in.has_vote_reply())
        return get_body<VoteReply>(in.vote_reply(), out);
    if (in.has_resign())
        return get_body<Resign>(in.resign(), out);
    if (in.has_stand_now())
        return get_body<StandNow>(in.stand_now(), out);
    if (in.has_join_request())
        return get_body<JoinRequest>(in.join_request(), out);
    if (in.has_rejected())
        return get_body<Rejected>(in.rejected(), out);
    if (in.has_indirect_probe())
        return get_body<IndirectProbe>(in.indirect_probe(), out);
    if (in.has_wal_request())
        return get_body<WalRequest>(in.wal_request(), out);
    if (in.has_wal_chunk())
        return get_body<WalChunk>(in.wal_chunk(), out);
    return get_body<IndirectReply>(in.indirect_reply(), out);
}

// Nobody has a configuration of a term that he does not know; whoever believed it would not know its term either.
bool configuration_fits(const Message &message) {
    const Configuration *shown = nullptr;
    if (const auto *heartbeat = std::get_if<Heartbeat>(&message.body))
        shown = heartbeat->configuration ? &*heartbeat->configuration : nullptr;
    else if (const auto *vote = std::get_if<VoteReply>(&message.body))
        shown = vote->configuration ? &*vote->configuration : nullptr;
    return shown == nullptr || shown->version.term <= message.term;
}

} // namespace

std::string encode(const Message &message) {
    Reused<wire::Message> reused;
    wire::Message &out = *reused;
    out.set_cluster_high(message.cluster.high);
    out.set_cluster_low(message.cluster.low);
    out.set_from(raw(message.from));
    out.set_to(raw(message.to));
    out.set_incarnation(raw(message.incarnation));
    out.set_instance(raw(message.instance));
    out.set_saves(message.saves);
    out.set_saves_heard(message.heard.saves);
    out.set_reports_heard(message.heard.reports);
    out.set_term(raw(message.term));
    std::visit([&out](const auto &body) { put(out, body); }, message.body);
    return reused.serialize();
}

std::string release_before_1_6(std::string_view message, bool sender_has_data) {
    wire::Message in;
    if (!in.ParseFromArray(message.data(), static_cast<int>(message.size())) || !(in.has_heartbeat() || in.has_heartbeat_reply()))
        return "";
    const wire::MemberReport &report = in.has_heartbeat() ? in.heartbeat().self() : in.heartbeat_reply().self();
    if (report.role() == static_cast<std::uint32_t>(Role::passive)) // an observer, whose report has only its WAL position
        return "";
    if (!report.keeps_record())
        return "1.0";
    if (sender_has_data && !report.has_fitness())
        return "1.1";
    Outside outside;
    if (!get(in.has_heartbeat() ? in.heartbeat().outside() : in.heartbeat_reply().outside(), outside))
        return "";
    // A witness reports no version, and a server reports none before its first sample.
    const double number = outside.resources[Resource::pg_ha_version];
    return number < oldest_release_number ? "1." + std::to_string(static_cast<int>(number) / 100 % 100) : "";
}

std::optional<Message> decode_message(std::string_view bytes) {
    std::optional<Message> message;
    Reused<wire::Message> reused;
    const wire::Message &in = *reused;
    if (!reused.parse(bytes) || in.from() == 0)
        return message;
    message.emplace();
    message->cluster = {in.cluster_high(), in.cluster_low()};
    message->from = static_cast<NodeId>(in.from());
    message->to = static_cast<NodeId>(in.to());
    message->incarnation = static_cast<Incarnation>(in.incarnation());
    message->instance = static_cast<Instance>(in.instance());
    message->saves = in.saves();
    message->heard = {in.saves_heard(), in.reports_heard()};
    message->term = static_cast<Term>(in.term());
    if (!get_body(in, message->body) || !configuration_fits(*message))
        message.reset();
    return message;
}

std::string encode(const DurableState &state) {
    Reused<wire::DurableState> reused;
    wire::DurableState &out = *reused;
    out.set_self(raw(state.self));
    out.set_node_name(state.node_name);
    out.set_saves(state.saves);
    out.set_incarnation(raw(state.incarnation));
    out.set_term(raw(state.term));
    out.set_voted_for(raw(state.voted_for));
    out.set_by_hand(raw(state.by_hand));
    out.set_writes_on(raw(state.writes_on));
    put(*out.mutable_configuration(), state.configuration);
    return reused.serialize();
}

std::optional<DurableState> decode_state(std::string_view bytes) {
    std::optional<DurableState> state;
    Reused<wire::DurableState> reused;
    const wire::DurableState &in = *reused;
    if (!reused.parse(bytes))
        return state;
    state.emplace();
    state->self = static_cast<NodeId>(in.self());
    state->saves = in.saves();
    state->incarnation = static_cast<Incarnation>(in.incarnation());
    state->term = static_cast<Term>(in.term());
    state->voted_for = static_cast<NodeId>(in.voted_for());
    state->by_hand = static_cast<Timeline>(in.by_hand());
    state->writes_on = static_cast<Timeline>(in.writes_on());
    if (!codec::decode_name(in.node_name(), state->node_name) || !get(in.configuration(), state->configuration))
        state.reset();
    return state;
}

} // namespace pg_ha
