// SPDX-License-Identifier: PostgreSQL
#include "core/short_text.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;

TEST(ShortText, KeepsATextThatFits) { EXPECT_EQ(shortened("could not connect", 17), "could not connect"); }

TEST(ShortText, EndsAfterAWholeWord) {
    EXPECT_EQ(shortened("could not connect to the primary", 30), "could not connect to the ...");
    EXPECT_EQ(shortened("could not connect to the primary", 28), "could not connect to the ...");
    EXPECT_EQ(shortened("could not connect to the primary", 27), "could not connect to ...");
}

TEST(ShortText, SplitsALongWordBetweenCharacters) {
    EXPECT_EQ(shortened("in /srv/donn\xC3\xA9"
                        "es/postgresql",
                        17),
              "in /srv/donn ...");
}
