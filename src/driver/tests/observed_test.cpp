// SPDX-License-Identifier: PostgreSQL
#include "os/line_log.hpp"
#include "driver/observed.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

namespace pg_ha {
namespace {

using std::chrono::milliseconds;

TEST(Observed, a_line_says_all_of_an_incident) {
    Observed first{1766509445000001, {Loss::silent, "london", long_ago, milliseconds(2000), "", "1 of 3 servers were heard", milliseconds(2100), 17}};
    first.incident.successor = "paris";
    first.incident.really = milliseconds(23456);
    first.incident.really_lacked = 42;
    first.incident.last = {Timeline{3}, Lsn{4711}};
    const std::string line = observed_line(first);
    ASSERT_EQ(line.back(), '\n');
    const std::optional<Observed> again = parse_observed(line.substr(0, line.size() - 1));
    ASSERT_TRUE(again);
    EXPECT_EQ(observed_line(*again), line);
    EXPECT_EQ(again->incident.really, milliseconds(23456));
    EXPECT_EQ(again->incident.really_lacked, 42u);
    EXPECT_EQ(again->incident.last, (Position{Timeline{3}, Lsn{4711}}));
    EXPECT_TRUE(parse_observed(line.substr(0, line.size() - 1) + "\tof a later version"));
}

TEST(Observed, an_incident_that_outlives_an_observer_is_one) {
    const std::string path = ::testing::TempDir() + "observed-" + std::to_string(::getpid());
    Observed observed{1766509445000001, {Loss::died, "london", long_ago, milliseconds(0), "paris", "", milliseconds(100), 0, "", milliseconds(900)}};
    LineLog log(path);
    log.append(observed_line(observed));
    observed.at += 30;
    observed.incident.really = milliseconds(9000);
    observed.incident.successor = "rome";
    log.append(observed_line(observed));
    observed.at += 60000000; // its next loss
    log.append(observed_line(observed));
    const std::vector<Observed> all = read_observed(path);
    ::unlink(path.c_str());
    ASSERT_EQ(all.size(), 2u);
    EXPECT_EQ(all.front().incident.successor, "rome");
}

TEST(Observed, what_is_no_such_line_is_left_out) {
    for (const char *line : {"", "nonsense", "17\tsilent\tlondon", "17\texploded\tlondon\t0\t\t\t0\t0\tparis\t0\t0", "x\tdied\tlondon\t0\t\t\t0\t0\tparis\t0\t0"})
        EXPECT_FALSE(parse_observed(line)) << line;
}

} // namespace
} // namespace pg_ha
