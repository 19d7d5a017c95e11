// SPDX-License-Identifier: PostgreSQL
//
// Lines of the options file as users of PgBouncer and of postgresql.conf write them. Each is understood or refused.
#include "router/options/options.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <unistd.h>

namespace pg_ha::router {
namespace {

Options options_of_file(const std::string &lines) {
    const std::string path = testing::TempDir() + "pg_ha_router_" + std::to_string(getpid()) + ".conf";
    std::ofstream(path) << "read-port = 6433\npool-mode = transaction\n"
                        << (lines.starts_with("hosts") ? "" : "hosts = db1\n") << lines;
    const std::unique_ptr<const std::string, void (*)(const std::string *)> removal(
        &path, [](const std::string *file) { std::filesystem::remove(*file); });
    std::string text;
    return parse_options({"--config", path}, text).value();
}

TEST(OptionsFile, TagsHaveTheSyntaxOfTheMembers) {
    const decltype(ReadPolicy::tags) expected = {{"rack", "b"}, {"ssd", "true"}};
    for (const char *lines : {"tag = rack=b, ssd", "tag = 'rack = b,ssd'", "tag = rack = b\ntag = ssd",
                              "tag = rack=b ; comment\ntag = ssd;", "; tag = x\ntag = 'ssd, rack=b' ; why\ntag = ssd"})
        EXPECT_EQ(options_of_file(lines).reads.tags, expected) << lines;
}

TEST(OptionsFile, ACommentIsNoPartOfAName) {
    EXPECT_EQ(options_of_file("zone = north ; near").reads.zone, "north");
    EXPECT_EQ(options_of_file("console-database = admin\t;as before").console_database, "admin");
    EXPECT_EQ(options_of_file("console-database = 'my ; admin'").console_database, "my ; admin");
    EXPECT_EQ(options_of_file("console-database = 'it''s' ; why").console_database, "it's");
    EXPECT_EQ(options_of_file("key-file = /keys;old/key").key_file, "/keys;old/key");
}

TEST(OptionsFile, ALineCanHaveSeveralPools) {
    const PoolLimits limits = options_of_file("pool = shop/app=5, crm / app = 6 ; busy").pools;
    EXPECT_EQ(limits.size_for({"shop", "app"}), 5U);
    EXPECT_EQ(limits.size_for({"crm", "app"}), 6U);
}

TEST(OptionsFile, AKeywordHasAnyCase) {
    const Options options = options_of_file("sslmode = Require\nsplit-consistency = ROUTER\npool = a/b=Session");
    EXPECT_EQ(options.ssl_mode, SslMode::require);
    EXPECT_FALSE(options.split_asks_primary);
    EXPECT_EQ(options.pools.size_for({"a", "b"}), 0U);
    std::string text;
    EXPECT_TRUE(parse_options({"--hosts", "db1", "--pool-mode", "TRANSACTION"}, text).value().pools.pools_by_default);
}

TEST(OptionsFile, AnAmbiguousLineIsRefused) {
    for (const char *lines : {"tag = rack='b'",
                              "tag = rack b",
                              "tag = rack=",
                              "tag = rack=a\ntag = rack=b",
                              "zone = North",
                              "zone = north, south",
                              "zone = north // near",
                              "console-database = admin -- as before",
                              "pool = shop/app=5 crm/app=6",
                              "pool = shop = host=db1 pool_size=5",
                              "pool = shop/\"App\"=5",
                              "pool = shop_*/app=5",
                              "pool = shop,crm/app=5",
                              "hosts = db1;db2",
                              "hosts = user@db1",
                              "[pgbouncer]",
                              "listen_port = 6432",
                              "port 6432",
                              "%include more.ini",
                              "-- = 6432",
                              "console-database = 'it's'"})
        EXPECT_THROW(options_of_file(lines), UsageError) << lines;
}

} // namespace
} // namespace pg_ha::router
