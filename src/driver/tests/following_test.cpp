// SPDX-License-Identifier: PostgreSQL
//
// The rules of a following site: which follower streams from the source, how two servers' WAL relates, and what a
// follower has stored.
#include "driver/following_text.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

Follower follower_at(const char *name, std::uint64_t lsn) {
    return {.name = name, .peer = {}, .postgres = {}, .position = {Timeline{1}, Lsn{lsn}}, .is_alive = true};
}

std::string head_of(const std::vector<Follower> &site) {
    const Follower *head = choose_head(site);
    return head != nullptr ? head->name : "none";
}

TEST(FollowingSite, HeadHasTheStreamThenTheLinkThenTheMostWal) {
    std::vector<Follower> site = {follower_at("a", 10), follower_at("b", 10), follower_at("c", 10)};
    EXPECT_EQ(head_of(site), "a");
    site[2].position.lsn = Lsn{20};
    EXPECT_EQ(head_of(site), "c");
    site[1].reaches_source = true;
    EXPECT_EQ(head_of(site), "b");
    site[2].reaches_source = site[0].reaches_source = site[0].streams_from_source = true;
    EXPECT_EQ(head_of(site), "a");
    site[2].streams_from_source = true;
    EXPECT_EQ(head_of(site), "a") << "of two streams, the one of the first name stays, whichever is ahead";
    site[0].is_alive = false;
    EXPECT_EQ(head_of(site), "c");
    site[1].halt = site[2].halt = Halt::diverged;
    EXPECT_EQ(head_of(site), "none");
}

// Pairs of a timeline and its end. The last pair is the server's position.
WalExtent lineage_of(std::initializer_list<std::pair<std::uint32_t, std::uint64_t>> timelines) {
    WalExtent lineage;
    for (const auto &[timeline, end] : timelines)
        lineage.history.push_back({Timeline{timeline}, Lsn{end}});
    lineage.end = std::exchange(lineage.history.back().end, Lsn::none);
    return lineage;
}

TEST(FollowingSite, ReadsTheFilesOf2_0Completely) {
    const std::string directory = PG_HA_SOURCE_DIR "/test/releases/2.0/follower";
    const Source source = read_source(directory + source_file).value_or(Source{});
    EXPECT_EQ(source.hosts, (std::vector<Endpoint>{{"db1", 5432}}));
    EXPECT_EQ(record_text(source), os::read_whole_file(directory + source_file));

    std::string lines;
    for (const Follower &follower : stored_followers(directory))
        lines += record_text(follower) + "\n";
    EXPECT_EQ(lines, os::read_whole_file(directory + followers_file));
}

TEST(FollowingSite, RelatesTwoHistories) {
    const WalExtent upstream = lineage_of({{1, 100}, {3, 200}});
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 100}})), WalRelation::contains);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 101}})), WalRelation::diverged);
    EXPECT_EQ(relation_of(upstream, upstream), WalRelation::contains);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 100}, {3, 201}})), WalRelation::is_behind);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 100}, {3, 200}, {4, 300}})), WalRelation::is_behind);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 100}, {3, 150}, {4, 300}})), WalRelation::diverged);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 100}, {2, 150}})), WalRelation::diverged);
    EXPECT_EQ(relation_of(upstream, lineage_of({{1, 90}, {3, 150}})), WalRelation::shares_numbers);
}

} // namespace
} // namespace pg_ha
