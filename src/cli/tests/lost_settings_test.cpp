// SPDX-License-Identifier: PostgreSQL
#include "cli/restore/lost_settings.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

TEST(LostSettings, ABackupOfAnEarlierReleaseNamesWhatDoesNotReturn) {
    const std::vector<std::string> warnings = return_lost_settings({}, testing::TempDir() + "no_such_copy");
    ASSERT_EQ(warnings.size(), 1U);
    EXPECT_NE(warnings.front().find("min_sync_standbys"), std::string::npos);
    EXPECT_NE(warnings.front().find("max_connections"), std::string::npos);
}

} // namespace
} // namespace pg_ha::cli
