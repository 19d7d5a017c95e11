// SPDX-License-Identifier: PostgreSQL
#include "cli/cluster/reason_codes.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

TEST(ReasonCodes, DecideWhateverTheTextIs) {
    const Answer members({"reason", "reason_codes"}, {{"any wording", "{lower_limits,read_replica}"},
                                                      {"fenced by an operator (pg_ha.voter is off)", "{}"}});
    EXPECT_TRUE(has_reason(members, 0, Reason::read_replica));
    EXPECT_TRUE(has_reason(members, 0, Reason::lower_limits));
    EXPECT_FALSE(has_reason(members, 0, Reason::rejoining));
    EXPECT_FALSE(has_reason(members, 1, Reason::read_replica));
}

} // namespace pg_ha::cli
