// SPDX-License-Identifier: PostgreSQL
//
// The resource report in a heartbeat.
#include "driver/codec.hpp"
#include "driver/outside.hpp"
#include "wire.pb.h"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

constexpr NodeId reporter{7};

std::string heartbeat_with(const ResourceReport &report) {
    Message message;
    message.from = reporter;
    message.body.emplace<Heartbeat>().self.id = reporter;
    Outside outside;
    outside.http_port = 8008;
    outside.resources = report;
    outside_board().tell(outside);
    std::string bytes = encode(message);
    outside_board().tell({});
    return bytes;
}

TEST(ResourceCodec, TheReportOfALargeHostIsSmall) {
    ResourceReport report;
    for (std::size_t i = 0; i < resource_count; ++i) {
        const ResourceInfo &info = resource_table[i];
        const bool bytes = info.steps_per_unit < 1; // 2 GB/s, and sizes of 2 TB
        const double amount = bytes ? 2e6 / info.steps_per_unit : 10000;
        const double large = info.type == ResourceType::time ? 2e9 : amount;
        report.set(static_cast<Resource>(i), info.type == ResourceType::flag ? 1 : large);
    }
    EXPECT_LE(heartbeat_with(report).size() - heartbeat_with({}).size(), 80U);
}

TEST(ResourceCodec, OnlyProofMakesAReleaseTooOld) {
    const auto of_version = [](double number) {
        ResourceReport report;
        report.set(Resource::pg_ha_version, number);
        wire::Message message;
        EXPECT_TRUE(message.ParseFromString(heartbeat_with(report)));
        message.mutable_heartbeat()->mutable_self()->mutable_fitness();
        message.mutable_heartbeat()->mutable_self()->set_role(static_cast<std::uint32_t>(Role::standby));
        return message;
    };
    EXPECT_EQ(release_before_1_6(of_version(10200).SerializeAsString(), true), "1.2");
    EXPECT_EQ(release_before_1_6(of_version(10501).SerializeAsString(), true), "1.5");
    EXPECT_EQ(release_before_1_6(of_version(10600).SerializeAsString(), true), "");
    wire::Message unknown = of_version(NAN);
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), true), "");
    unknown.mutable_heartbeat()->mutable_self()->clear_fitness();
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), true), "1.1");
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), false), "") << "no witness has a fitness";
    unknown.mutable_heartbeat()->mutable_self()->clear_keeps_record();
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), false), "1.0");
    unknown.mutable_heartbeat()->mutable_self()->clear_role();
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), false), "") << "an observer of 1.6 sends no more";
    unknown.mutable_vote_request();
    unknown.clear_heartbeat();
    EXPECT_EQ(release_before_1_6(unknown.SerializeAsString(), true), "");
}

TEST(ResourceCodec, ValuesOutOfRangeAreUnknownAndLaterOnesAreIgnored) {
    wire::Message message;
    ASSERT_TRUE(message.ParseFromString(heartbeat_with({})));
    for (std::size_t i = 0; i < resource_count + 1000; ++i)
        message.mutable_heartbeat()->mutable_outside()->add_resources(UINT32_MAX);
    ASSERT_TRUE(decode_message(message.SerializeAsString())) << "the heartbeat still counts";
    const ResourceReport report = outside_board().said_by(reporter).resources;
    EXPECT_TRUE(std::isnan(report[Resource::cpu_used]));
    EXPECT_TRUE(std::isnan(report[Resource::pending_restart]));
    EXPECT_EQ(report[Resource::sessions], UINT32_MAX - 1.0);

    message.mutable_heartbeat()->mutable_outside()->mutable_resources()->Truncate(1);
    ASSERT_TRUE(decode_message(message.SerializeAsString()));
    EXPECT_TRUE(std::isnan(outside_board().said_by(reporter).resources[Resource::sessions]));
}

} // namespace
} // namespace pg_ha
