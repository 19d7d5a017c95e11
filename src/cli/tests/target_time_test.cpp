// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/target_time.hpp"

#include "client/failure.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <ctime>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

constexpr WallTime sunday_afternoon = 1798383600 * one_second; // 2026-12-27 16:00:00 in Berlin

// How a host in `zone` reads the text, or the refusal with its hint.
std::string read_time(const std::string &text, const char *zone = "Europe/Berlin") {
    ::setenv("TZ", zone, 1);
    try {
        return format_instant(parse_target_time(text, sunday_afternoon).instant);
    } catch (const Failure &failure) {
        EXPECT_EQ(failure.status(), exit_misused) << text;
        return std::string(failure.what()) + " / " + failure.hint();
    }
}

class TargetTimeTest : public testing::Test {
protected:
    void TearDown() override {
        ::setenv("TZ", "UTC", 1);
        ::tzset();
    }
};

} // namespace

TEST_F(TargetTimeTest, HasManySpellings) {
    for (const char *text : {"2026-12-27 14:05",
                             "2026-12-27T14:05:00",
                             "2026-12-27t13:05Z",
                             "2026-12-27 14:05:00+01",
                             "2026-12-27T08:05:00-05:00",
                             "2026-12-27 18:35 +0530",
                             "20261227T130500Z",
                             "20261227-140500",
                             "2026/12/27 14:05",
                             "27.12.2026 14:05",
                             "12/27/2026 2:05 PM",
                             "27/12/2026 14:05",
                             "27-Dec-2026 14:05",
                             "Dec 27, 2026 at 2:05pm",
                             "27th of December 14:05",
                             "Sun Dec 27 13:05:00 UTC 2026",
                             "Sun Dec 27 01:05:00 PM UTC 2026",
                             "Sun 27 Dec 2026 05:05:00 PM +04",
                             "Sun Dec 27 10:05:00 -03 2026",
                             "Dec 27 2:05pm",
                             "14:05+01",
                             "14:05 UTC+1",
                             "14:05 Europe/Paris",
                             "Sun, 27 Dec 2026 13:05:00 GMT",
                             "14:05",
                             "2:05 p.m.",
                             "today 14:05",
                             "14:05 today",
                             "14:05 CET",
                             "8:05 EST",
                             "15:05 UTC+2",
                             "17:05 Asia/Dubai",
                             "08:05 america/new_york",
                             "115 minutes ago",
                             "1h55m ago",
                             "1 hour and 55 min ago",
                             "@1798376700",
                             " '2026-12-27\u00A014:05' ",
                             "\u201C2026\u201112\u201127 08:05\u221205\u201D",
                             "\u200E12/27/\u200E2026 2:05 PM",
                             "2:05\xE2\x80\xAFPM",
                             "2026-12-27 13:05:00.000 UTC [4711] alice@shop LOG:  statement: DROP TABLE t"})
        EXPECT_EQ(read_time(text), "2026-12-27 14:05:00+01") << text;
}

TEST_F(TargetTimeTest, CountsFromToday) {
    EXPECT_EQ(read_time("now"), "2026-12-27 16:00:00+01");
    EXPECT_EQ(read_time("2pm"), "2026-12-27 14:00:00+01");
    EXPECT_EQ(read_time("12 am"), "2026-12-27 00:00:00+01");
    EXPECT_EQ(read_time("yesterday noon"), "2026-12-26 12:00:00+01");
    EXPECT_EQ(read_time("last Monday 9:00"), "2026-12-21 09:00:00+01");
    EXPECT_EQ(read_time("Dec 30 9:00"), "2025-12-30 09:00:00+01");
    EXPECT_EQ(read_time("an hour ago"), "2026-12-27 15:00:00+01");
    EXPECT_EQ(read_time("1.5 days ago"), "2026-12-26 04:00:00+01");
    EXPECT_EQ(read_time("yesterday 23:00", "Pacific/Auckland"), "2026-12-27 23:00:00+13");
    EXPECT_TRUE(parse_target_time("Latest", sunday_afternoon).is_latest);
    EXPECT_FALSE(parse_target_time("now", sunday_afternoon).is_latest);
}

TEST_F(TargetTimeTest, ReadsItsOwnOutputExactly) {
    EXPECT_EQ(read_time("2026-07-01 10:00:00,25"), "2026-07-01 10:00:00.25+02");
    EXPECT_EQ(read_time("2026-07-01T10:00:10.000120999Z", "America/St_Johns"), "2026-07-01 07:30:10.00012-02:30");
    for (const char *text : {"2026-10-25 02:30:00+02", "2026-10-25 02:30:00+01", "2026-01-01 00:00:00.000001+01"})
        EXPECT_EQ(read_time(text), text);
    EXPECT_EQ(describe_instant(sunday_afternoon - 7800 * one_second, sunday_afternoon),
              "2026-12-27 13:50:00+01 (2026-12-27 12:50:00 UTC, 2 h 10 min ago)");
}

TEST_F(TargetTimeTest, ReadsAnAbbreviationAsThisHostUsesIt) {
    EXPECT_EQ(read_time("Sun Dec 27 05:05:00 PST 2026", "America/Los_Angeles"), "2026-12-27 05:05:00-08");
    EXPECT_EQ(read_time("2026-12-27 14:05:00.1 IST [4711] LOG:", "Asia/Kolkata"), "2026-12-27 14:05:00.1+05:30");
    EXPECT_EQ(read_time("2026-07-01 14:05 EST", "America/Panama"), "2026-07-01 14:05:00-05");
    EXPECT_EQ(read_time("2026-10-25 02:30 CEST"), "2026-10-25 02:30:00+02");
}

TEST_F(TargetTimeTest, KnowsRulesThatNoFileListsByDate) {
    EXPECT_EQ(read_time("2050-07-01 14:05 Europe/Paris", "UTC"), "2050-07-01 12:05:00+00");
    EXPECT_EQ(read_time("2026-07-01 14:05", "CET-1CEST,M3.5.0,M10.5.0/3"), "2026-07-01 14:05:00+02");
    EXPECT_NE(read_time("2050-03-27 02:30 Europe/Paris").find("skipped"), std::string::npos);
}

TEST_F(TargetTimeTest, RefusesAnAbbreviationOfTheOtherSeasonOnAnyHost) {
    EXPECT_EQ(read_time("2026-07-01 14:05 CEST", "UTC"), "2026-07-01 12:05:00+00");
    EXPECT_TRUE(read_time("2026-07-01 14:05 CET", "UTC").ends_with("showed CEST / Replace it with +01 or +02."));
    EXPECT_TRUE(read_time("2026-07-01 14:05 EST", "UTC").ends_with("showed EDT / Replace it with -05 or -04."));
}

TEST_F(TargetTimeTest, RefusalsNameTheProblem) {
    const std::pair<const char *, const char *> cases[] = {
        {"03/04/2026 14:05", "the day or the month may come first / Write 2026-04-03 or 2026-03-04."},
        {"12/11/26 14:05", "four-digit year"},
        {"2026-10-25 02:30", "twice when daylight saving time ended / Add the offset +02 for the first time, or +01"},
        {"2026-11-01 01:30 America/Chicago", "twice"},
        {"2026-03-29 02:30", "skipped"},
        {"14:05 IST", "IST is ambiguous / Replace it with +01 (as in Europe/Dublin) or +02"},
        {"04:05 CST", "CST is ambiguous"},
        {"2026-07-01 14:05 CET", "clocks showed CEST"},
        {"2026-12-26", "without a time of day"},
        {"yesterday midnight", "\"midnight\" is ambiguous"},
        {"sunday 9:00", "today or a week ago"},
        {"Mon 2026-12-27 9:00", "not a monday"},
        {"2 months ago", "no fixed length"},
        {"2026-02-30 10:00", "no such date"},
        {"2026-257-01 10:00", "\"2026-257-01\" is neither a complete date"},
        {"24:00", "from 0 to 23"},
        {"14pm", "from 1 to 12"},
        {"14:5", "two digits"},
        {"1899-12-27 14:05", "no such date"},
        {"14:05:60", "two digits"},
        {"yesterday 14:05 2025", "needs one day and one month"},
        {"Dec 27 26 14:05", "four-digit year"},
        {"14:05 15:05", "more than one time of day"},
        {"14:05 Mars/Olympus", "is not a date, a time or a time zone"},
        {"14:05 +25", "is not a date, a time or a time zone"},
        {"10 ago", "needs a unit"},
        {"99999999999999999999 days ago", "before 1970"},
        {"99999999999999999999", "neither a complete date"},
        {"", "without a time of day"},
    };
    for (const auto &[text, reason] : cases)
        EXPECT_NE(read_time(text).find(reason), std::string::npos) << text << ": " << read_time(text);
}
