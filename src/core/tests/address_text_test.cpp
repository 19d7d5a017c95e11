// SPDX-License-Identifier: PostgreSQL
#include "core/address_text.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;

TEST(AddressText, PutsOnlyAnIpv6AddressInBrackets) {
    EXPECT_EQ(address_text({"db1", 5432}), "db1:5432");
    EXPECT_EQ(address_text({"10.0.0.1", 7432}), "10.0.0.1:7432");
    EXPECT_EQ(address_text({"fd77::1", 5433}), "[fd77::1]:5433");
}

TEST(AddressText, KeepsTheBracketsWithoutAPort) {
    EXPECT_EQ(host_and_port("db1", ""), "db1");
    EXPECT_EQ(host_and_port("fd77::1", ""), "[fd77::1]");
}
