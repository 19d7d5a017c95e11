// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.6 has encoded in test/releases/1.6/frames: each kind of message between members, with each
// of its fields except the schema list, which is in listing_heartbeat. The values must stay as they are.
#pragma once

#include "core/message.hpp"
#include "driver/outside.hpp"

#include <vector>

namespace pg_ha::samples {

inline Member member_of_1_6() {
    return {NodeId{2}, "db2", MemberKind::data, true, {"db2.example.com", 7432}, {"fd00::2", 5433}, 50};
}

inline Configuration configuration_of_1_6() {
    Configuration configuration;
    configuration.cluster = {0x0102, 0x0304};
    configuration.system_identifier = 0x0506;
    configuration.version = {Term{4}, 17};
    configuration.members = {member_of_1_6(), {NodeId{3}, "w", MemberKind::witness, false, {"w", 7433}, {}, 0}};
    configuration.sync.set = {NodeId{2}};
    configuration.sync.quorum = 1;
    configuration.lease = std::chrono::milliseconds(1500);
    configuration.lease_learned = true;
    configuration.recorded_by = NodeId{2};
    configuration.paused = true;
    configuration.heartbeat_interval = std::chrono::milliseconds(100);
    configuration.min_sync_standbys = 2;
    configuration.retention_mb = 20480;
    configuration.retention_s = -1;
    configuration.fences = {{"db2", "bad disk"}};
    return configuration;
}

// Of two neighboring flags, one is set in the odd reports, and the other in the even ones.
inline MemberReport report_of_1_6(std::uint64_t number) {
    const bool is_odd = number % 2 == 1;
    MemberReport report;
    report.id = NodeId{number};
    report.incarnation = Incarnation{11};
    report.instance = Instance{12};
    report.saves = 13;
    report.sequence = 14;
    report.refutations = 15;
    report.role = Role::standby;
    report.term = Term{5};
    report.local = {is_odd, !is_odd, {Timeline{4}, Lsn{0x5000}}, Lsn{0x4000}, is_odd, 16, is_odd};
    report.local.lost = {Timeline{3}, Lsn{0x3000}};
    report.local.evidence.acknowledged = {Timeline{2}, Lsn{0x2000}};
    report.reason = "a reason";
    report.links = {{NodeId{3}, 17, 18, 19}};
    report.parameters = {100, 8, 10, 5, 64};
    report.rejoins = {{NodeId{4}, true, 20, 21}};
    report.reads_only = report.two_zones = report.may_lead = is_odd;
    report.cannot_save = !is_odd;
    report.zone = "east";
    report.fitness = {0x8000001, "a defect", is_odd, Candidacy::last_resort, std::chrono::milliseconds(22)};
    report.fitness->flush_unproven = is_odd;
    report.fitness->schema_unchecked = !is_odd;
    report.connections = {{NodeId{5}, true}, {NodeId{6}, false}};
    report.flush_time = std::chrono::milliseconds(230);
    return report;
}

// The codec adds it to a heartbeat and to a reply.
inline Outside outside_of_1_6() {
    Outside outside = {{Timeline{3}, Lsn{0x3000000}}, std::vector<OuterSlot>{{"backup", Lsn{0x2000000}}}, 8008};
    outside.resources.set(Resource::pg_ha_version, 10600);
    outside.resources.set(Resource::copied_segments, 300);
    outside.resources.set(Resource::copy_failures, 2);
    outside.resources.set(Resource::backup_seconds, 5400);
    outside.resources.age_s = 24;
    outside.authorizations = {RequestDigest{1, 0, 2}};
    outside.switchover = RelayedSwitchover{9, Term{4}, NodeId{2}, "it lags", true};
    outside.readiness = {{NodeId{3}}, {0, 1, 65535}, 7, true};
    outside.reserves_transactions = true;
    outside.failed_role = "app";
    outside.failed_database = "shop";
    outside.checkpoint_redo = Lsn{0x5000028};
    outside.successor = NodeId{3};
    outside.schema = {{0x7941d5c0, outcome_passed}};
    outside.logical_slots = {{1, 0xf0000002}, "feed", {7}, true};
    return outside;
}

inline Heartbeat heartbeat_of_1_6() {
    Heartbeat heartbeat;
    heartbeat.sent = Instant{Duration{31}};
    heartbeat.wants_reply = heartbeat.asks_nothing = true;
    heartbeat.promise = std::chrono::milliseconds(1600);
    heartbeat.primary = NodeId{1};
    heartbeat.config_version = {Term{4}, 17};
    heartbeat.configuration = configuration_of_1_6();
    heartbeat.history = {{Timeline{4}, Lsn{0x5000}}, {Timeline{5}, Lsn::none}};
    heartbeat.history_confirmed = Lsn{0x6000};
    heartbeat.self = report_of_1_6(1);
    heartbeat.table = {report_of_1_6(2)};
    heartbeat.rumours = {{NodeId{7}, {Incarnation{32}, 33}, Liveness::suspect, NodeId{8}}};
    heartbeat.evidence = {{Timeline{5}, Lsn{0x7000}}, Timeline{3}};
    heartbeat.successor = NodeId{2};
    return heartbeat;
}

inline std::vector<Message> messages_of_1_6() {
    const Position position = {Timeline{4}, Lsn{0x5000}};
    const Version version = {Term{3}, 17};
    const std::vector<Body> bodies = {
        heartbeat_of_1_6(),
        HeartbeatReply{.sent = Instant{Duration{31}},
                       .follows = true,
                       .config_version = version,
                       .self = report_of_1_6(1),
                       .table = {report_of_1_6(2)},
                       .promised = std::chrono::milliseconds(1500)},
        HeartbeatReply{.config_version = {},
                       .self = report_of_1_6(1),
                       .rumours = heartbeat_of_1_6().rumours,
                       .promised = std::chrono::milliseconds(1600),
                       .from_keepalive = true},
        VoteRequest{true, Term{6}, position, {Term{2}, Incarnation{41}}, version, {Timeline{7}, Lsn{0x5100}}},
        VoteReply{true, Term{6}, false, Refusal{2}, position, configuration_of_1_6()},
        VoteReply{false, Term{6}, true, Refusal::none, position, std::nullopt},
        Resign{true, NodeId{2}, Lsn{0x5000}},
        StandNow{},
        JoinRequest{member_of_1_6(), 0x0506},
        Rejected{Rejection{2}, Incarnation{42}, Instance{43}},
        IndirectProbe{NodeId{3}},
        IndirectReply{NodeId{3}, true},
        WalRequest{position},
        WalChunk{position, Lsn{0x5100}, "some WAL"}};
    std::vector<Message> messages;
    messages.reserve(bodies.size());
    for (const Body &body : bodies)
        messages.push_back(
            {{0x0102, 0x0304}, NodeId{1}, NodeId{2}, Incarnation{11}, Term{5}, body, Instance{12}, 13, {51, 52}});
    return messages;
}

} // namespace pg_ha::samples
