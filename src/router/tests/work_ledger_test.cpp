// SPDX-License-Identifier: PostgreSQL
#include "router/client/work_ledger.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router {

namespace {

TEST(WorkLedger, ForgetsAnUnusedPoolButNotItsShareOfTheDatabase) {
    WorkLedger ledger;
    const std::shared_ptr<PoolWork> connected = ledger.of({"db", "connected"});
    ledger.of({"db", "dropped"})->of_database.transactions = 7;
    ledger.of({"db", "returns"});
    for (int i = 0; i < WorkLedger::unused_periods_max; i++)
        ledger.end_period();
    EXPECT_EQ(ledger.pools().size(), 3U);
    ledger.of({"db", "returns"});
    ledger.end_period();
    EXPECT_EQ(ledger.pools().size(), 2U);
    EXPECT_FALSE(ledger.pools().contains({"db", "dropped"}));
    EXPECT_EQ(ledger.databases().at("db").total.transactions, 7U);
}

} // namespace

} // namespace pg_ha::router
