// SPDX-License-Identifier: PostgreSQL
#include "driver/session_settings.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;

TEST(SessionSettings, NoTimeoutEndsAClient) {
    using enum SessionUse;
    for (const SessionUse use : {dump, backup, rewind, peer})
        for (const char *name : {"statement", "transaction", "lock", "idle_session", "idle_in_transaction_session"})
            EXPECT_NE(startup_options(use, 170000).find(std::string("-c ") + name + "_timeout=0"), std::string::npos)
                << name;
    EXPECT_TRUE(set_commands(query, 150000).starts_with("SET statement_timeout = '300s'; "));
}

TEST(SessionSettings, AnOlderServerGetsOnlyWhatItKnows) {
    const std::string common = "SET synchronous_commit = 'local'; SET session_replication_role = 'replica'; ";
    EXPECT_EQ(set_commands(SessionUse::ddl, 160004), common);
    EXPECT_EQ(set_commands(SessionUse::ddl, 170000), common + "SET event_triggers = 'off'; ");
    EXPECT_EQ(startup_options(SessionUse::rewind).find("-c transaction_timeout"), std::string::npos);
}

TEST(SessionSettings, ABlankStaysInsideItsOption) {
    EXPECT_NE(startup_options(SessionUse::peer).find("=read\\ committed -c "), std::string::npos);
}
