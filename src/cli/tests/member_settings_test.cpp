// SPDX-License-Identifier: PostgreSQL
//
// What a server gets so that it can be a member: only what it lacks, once, and nothing of its own is lost.
#include "client/failure.hpp"
#include "cli/member/invitation.hpp"
#include "cli/host/member_settings.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

ReadSetting reading(const Settings &settings) {
    return [settings](const std::string &name) {
        const auto found = settings.find(name);
        return found == settings.end() ? std::nullopt : std::optional(found->second);
    };
}

} // namespace

TEST(MemberSettings, KeepsWhatSuits) {
    const Settings suits = {
        {"shared_preload_libraries", "auto_explain,pg_ha"},
        {"listen_addresses", "10.0.0.1"},
        {"pg_ha.listen_addresses", "*"},
        {"wal_keep_size", "512"},
        {"wal_log_hints", "on"},
        {"wal_level", "logical"},
    };
    EXPECT_EQ(common_settings(reading(suits)), Settings{});
}

TEST(MemberSettings, EndsObserving) {
    EXPECT_EQ(common_settings(reading({{"pg_ha.mode", "observe"}})).at("pg_ha.mode"), "automatic");
    EXPECT_FALSE(common_settings(reading({{"pg_ha.mode", "automatic"}})).contains("pg_ha.mode"));
}

TEST(MemberSettings, AddsWhatIsMissing) {
    const Settings lacking = {
        {"shared_preload_libraries", "auto_explain"},
        {"listen_addresses", "localhost"},
        {"wal_level", "minimal"},
        {"max_wal_senders", "0"},
    };
    const Settings added = common_settings(reading(lacking));
    EXPECT_EQ(added.at("shared_preload_libraries"), "auto_explain, pg_ha");
    EXPECT_EQ(added.at("listen_addresses"), "*");
    EXPECT_EQ(added.at("wal_level"), "replica");
    EXPECT_EQ(added.at("max_wal_senders"), "10");
}

TEST(MemberSettings, AddsItsNeedsToTheLimitsOnce) {
    Settings site = {{"max_worker_processes", "20"}, {"max_wal_senders", "0"}, {"max_replication_slots", "10"}};
    EXPECT_EQ(limits_with_needs(reading(site)), (Settings{{"max_worker_processes", "28"}, {"max_wal_senders", "6"}, {"max_replication_slots", "18"}}));
    site["pg_ha.replication_conninfo"] = "user=ha_replicator";
    EXPECT_EQ(limits_with_needs(reading(site)), Settings{});
}

TEST(MemberSettings, LoadsAllThatAnotherMemberLoads) {
    EXPECT_EQ(all_libraries("timescaledb, pg_ha, pgaudit", ""), "timescaledb, pg_ha, pgaudit");
    EXPECT_EQ(all_libraries("timescaledb,pgaudit", "auto_explain, pgaudit"), "timescaledb,pgaudit, pg_ha, auto_explain");
}

TEST(MemberSettings, ShowsNoPassword) {
    EXPECT_EQ(listed({{"port", "5433"}, {"pg_ha.replication_conninfo", "user=r passfile=/main.pg_ha/password sslmode=prefer"}}),
              "\n    pg_ha.replication_conninfo = user=r passfile=/main.pg_ha/password sslmode=prefer\n    port = 5433");
    for (const char *secret : {"user=r password=hidden", "user=r password = 'hidden'",
                               "postgresql://r:hidden@db1/", "PGPASSWORD=hidden copy %p", "AWS_SECRET_ACCESS_KEY=hidden copy %p"})
        EXPECT_EQ(listed({{"a", secret}}), "\n    a = ...");
}

TEST(MemberSettings, NameAndAddressComeFromTheUserThenTheFileThenTheHost) {
    const ReadSetting nothing = reading({});
    EXPECT_EQ(identity_settings(nothing, {}, "DB1.example.com"), (Settings{{"pg_ha.node_name", "db1"}, {"pg_ha.advertise_address", "DB1.example.com"}}));
    EXPECT_EQ(identity_settings(nothing, {}, "10.0.0.1").at("pg_ha.node_name"), "10-0-0-1") << "not that of its neighbour";
    EXPECT_EQ(identity_settings(nothing, {}, "fd00::1").at("pg_ha.node_name"), "fd00--1");
    EXPECT_EQ(identity_settings(reading({{"pg_ha.node_name", "london"}}), {}, "db1").at("pg_ha.node_name"), "london");
    EXPECT_EQ(identity_settings(reading({{"pg_ha.node_name", "london"}}), {{"pg_ha.node_name", "paris"}}, "db1").at("pg_ha.node_name"), "paris");
}

TEST(MemberSettings, ListensBeyondLoopbackUnlessThatIsAdvertised) {
    EXPECT_EQ(common_settings(reading({{"listen_addresses", "127.0.0.1, ::1"}, {"pg_ha.advertise_address", "db1"}})).at("listen_addresses"), "*");
    EXPECT_FALSE(common_settings(reading({{"listen_addresses", "localhost"}, {"pg_ha.advertise_address", "127.0.0.1"}})).contains("listen_addresses"));
}

TEST(MemberSettings, RestrictsTheHttpAddressAsTheSourceDoes) {
    EXPECT_EQ(http_address_like("10.0.0.1", "db2"), "db2");
    EXPECT_EQ(http_address_like("127.0.0.1,db1,10.0.0.1", "db2"), "127.0.0.1, db2");
    for (const char *unrestricted : {"", "*", "localhost, 0.0.0.0"})
        EXPECT_EQ(http_address_like(unrestricted, "db2"), "");
}

TEST(Invitation, ComesBackWhole) {
    const Invitation invitation{"cluster " + std::string(32, 'a') + "\nsecret " + std::string(64, 'b') + "\nsecret " + std::string(64, 'c') + "\n",
                                "replicator", "with,commas=and more"};
    const Invitation read = parse_invitation(to_text(invitation));
    EXPECT_EQ(read.secret, invitation.secret);
    EXPECT_EQ(read.role, invitation.role);
    EXPECT_EQ(read.password, invitation.password);
    EXPECT_THROW(parse_invitation("cluster=a"), Failure);
    EXPECT_THROW(parse_invitation(""), Failure);
}
