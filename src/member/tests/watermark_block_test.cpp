// SPDX-License-Identifier: PostgreSQL
//
// The watermark's file between three releases: 1.2, whose bytes are in test/releases/1.2; this one; and a later one.
#include "member/watermark_block.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <string>

namespace pg_ha {
namespace {

std::string watermark_of_1_2() { return os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.2/pg_ha.watermark"); }

TEST(Watermark, TheWatermarkOf1_2IsReadWithOrWithoutMoreFields) {
    const std::string theirs = watermark_of_1_2();
    for (const std::string &bytes : {theirs, theirs + "more"}) {
        WatermarkBlock block;
        ASSERT_EQ(WatermarkCondition::intact, parse_watermark(bytes, block));
        EXPECT_EQ(0xd3df10u, block.reported_lsn);
        EXPECT_EQ(0xd3cc08u, block.acknowledged_lsn);
        EXPECT_EQ(2u, block.reported_timeline);
        EXPECT_EQ(2u, block.acknowledged_timeline);
        EXPECT_EQ(0x4ed129ffu, block.boot);
        EXPECT_EQ(theirs, std::string(reinterpret_cast<const char *>(&block), sizeof(block)));
    }
}

TEST(Watermark, TheWatermarkOf1_3IsRead) {
    const std::string theirs = os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.3/pg_ha.watermark");
    WatermarkBlock block;
    ASSERT_EQ(WatermarkCondition::intact, parse_watermark(theirs, block));
    EXPECT_EQ(0xc9a188U, block.acknowledged_lsn);
    EXPECT_EQ(2U, block.acknowledged_timeline);
}

TEST(Watermark, TheWatermarkOf1_6IsRead) {
    const std::string theirs = os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.6/server/pg_ha.watermark");
    WatermarkBlock block;
    ASSERT_EQ(WatermarkCondition::intact, parse_watermark(theirs, block));
    EXPECT_EQ(0xd52960U, block.acknowledged_lsn);
    EXPECT_EQ(1U, block.acknowledged_timeline);
    EXPECT_EQ(2U, block.reported_timeline);
}

TEST(Watermark, TheWatermarkOf2_0IsRead) {
    const std::string theirs = os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/2.0/server/pg_ha.watermark");
    WatermarkBlock block;
    ASSERT_EQ(WatermarkCondition::intact, parse_watermark(theirs, block));
    EXPECT_EQ(0xd5a360U, block.acknowledged_lsn);
    EXPECT_EQ(0xd61e18U, block.reported_lsn);
    EXPECT_EQ(2U, block.reported_timeline);
}

// A damaged watermark counts as none, and a later format stops the server.
TEST(Watermark, ALaterWatermarkIsToldFromADamagedOne) {
    const std::string theirs = watermark_of_1_2();
    WatermarkBlock block;
    for (std::size_t i = 0; i < theirs.size(); ++i) {
        std::string flipped = theirs;
        flipped[i] ^= 2;
        EXPECT_EQ(WatermarkCondition::damaged, parse_watermark(flipped, block)) << i;
        EXPECT_EQ(WatermarkCondition::damaged, parse_watermark(theirs.substr(0, i), block)) << i;
    }
    parse_watermark(theirs, block);
    block.format = 2;
    block.checksum = checksum_of(block);
    const std::string later(reinterpret_cast<const char *>(&block), sizeof(block));
    EXPECT_EQ(WatermarkCondition::later_format, parse_watermark(later, block));
    EXPECT_EQ(WatermarkCondition::later_format, parse_watermark(later.substr(0, 8) + "another layout", block));
}

} // namespace
} // namespace pg_ha
