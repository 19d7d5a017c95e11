// SPDX-License-Identifier: PostgreSQL
#include "os/descriptor.hpp"

#include <gtest/gtest.h>

namespace pg_ha {

TEST(Crc32c, HasTheStandardCheckValueWhereverItIsContinued) {
    const std::string_view text = "123456789";
    for (std::size_t size = 0; size <= text.size(); size++)
        EXPECT_EQ(crc32c(crc32c(0, text.data(), size), text.data() + size, text.size() - size), 0xE3069283U) << size;
}

} // namespace pg_ha
