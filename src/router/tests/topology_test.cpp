// SPDX-License-Identifier: PostgreSQL
//
// Which member a session belongs on, and the options that decide it.
#include "router/cluster/topology.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router {
namespace {

Options options_of(const std::vector<std::string> &arguments) {
    std::string text;
    return parse_options(arguments, text).value();
}

class ThreeMembers : public testing::Test {
protected:
    void SetUp() override {
        reports(0, 1, true);
        reports(1, 1, false);
        reports(2, 1, false);
    }

    void reports(std::size_t index, std::uint32_t term, bool leads, std::string_view cluster = "ours") {
        std::string members;
        for (const std::string_view name : {"a", "b", "c"})
            routing::encode(members, routing::ListedMember{name, name, 5432, name != dead, name == "b" ? lag_of_b : 0});
        const std::string name(1, static_cast<char>('a' + index));
        topology.take_status(
            *server(index), cluster,
            {.name = name, .term = term, .takes_writes = leads, .takes_reads = !leads, .members = members});
        topology.update();
    }

    ServerPointer server(std::size_t index) { return topology.servers().at(index); }

    Topology topology{options_of({"--hosts", "a", "--read-port", "6433"})};
    std::int64_t lag_of_b = 0;
    std::string dead;
};

TEST_F(ThreeMembers, ANewPrimaryMayBeAMemberThatOnlyThisRouterCannotReach) {
    const auto may_have_opened = [this] { return topology.may_have_new_primary(server(0).get(), 1); };
    EXPECT_FALSE(may_have_opened());
    server(2)->contact = Contact::none;
    EXPECT_TRUE(may_have_opened());
    dead = "c";
    reports(0, 1, false);
    EXPECT_FALSE(may_have_opened());
    reports(0, 2, true);
    EXPECT_TRUE(may_have_opened()) << "the same member was elected again";
}

TEST_F(ThreeMembers, AHigherTermReplacesAPrimaryThatStillClaimsToLead) {
    reports(1, 2, true);
    reports(0, 1, true);
    EXPECT_EQ(topology.primary(), server(1));
    EXPECT_EQ(topology.advice(*server(0), false), Advice::abandon);
    reports(1, 2, false);
    EXPECT_EQ(topology.primary(), nullptr);
    EXPECT_EQ(topology.advice(*server(1), false), Advice::stay);
}

TEST_F(ThreeMembers, AServerOfAnotherClusterIsNotUsed) {
    reports(1, 9, true, "theirs");
    EXPECT_EQ(topology.primary(), server(0));
}

TEST_F(ThreeMembers, ReadsGoToTheStandbyWithFewerSessionsAndThenToThePrimary) {
    server(1)->read_sessions = 1;
    EXPECT_EQ(topology.choose(true, {}), server(2));
    EXPECT_EQ(topology.choose(true, {server(1).get(), server(2).get()}), server(0));
}

TEST_F(ThreeMembers, AStandbyThatLagsReturnsAtHalfTheLimit) {
    for (const auto &[megabytes, advice] : {std::pair(17, Advice::leave), {9, Advice::leave}, {8, Advice::stay}}) {
        lag_of_b = std::int64_t{megabytes} << 20;
        reports(0, 1, true);
        EXPECT_EQ(topology.advice(*server(1), true), advice) << megabytes;
    }
}

TEST_F(ThreeMembers, ASilentStandbyIsAbandonedOnlyIfAMemberAgrees) {
    server(1)->contact = Contact::silent;
    topology.update();
    EXPECT_EQ(topology.advice(*server(1), true), Advice::leave);
    dead = "b";
    reports(0, 1, true);
    EXPECT_EQ(topology.advice(*server(1), true), Advice::abandon);
}

TEST(Discovery, AMemberThatReplacesAListedHostUnderItsNameIsFound) {
    Topology topology(options_of({"--hosts", "old,b"}));
    const auto report = [&topology](std::size_t index, std::string_view name, std::string_view host_of_a) {
        std::string members;
        routing::encode(members, routing::ListedMember{"a", host_of_a, 5432, true});
        topology.take_status(*topology.servers().at(index), "ours", {.name = name, .members = members});
        topology.update();
    };
    report(0, "a", "private");
    EXPECT_EQ(topology.servers().size(), 2U);
    topology.servers().at(0)->contact = Contact::none;
    report(1, "b", "new");
    EXPECT_EQ(topology.servers().back()->address.host, "new");
}

TEST(Discovery, AnOptionThatNoMemberMatchesIsFoundOnceAllHaveAnswered) {
    Topology topology(options_of({"--hosts=a,b", "--read-port=1", "--tag=ssd", "--zone=north"}));
    const auto report = [&topology](std::size_t index, std::string_view tag, std::string_view zone) {
        std::string tags;
        routing::encode(tags, routing::NamedValue{tag, "true"});
        const std::string name = topology.servers().at(index)->address.host;
        topology.take_status(*topology.servers().at(index), "ours", {.name = name, .zone = zone, .tags = tags});
        topology.update();
        return topology.unmatched_option();
    };
    EXPECT_EQ(report(0, "disk", "south"), "");
    EXPECT_EQ(report(1, "disk", "south"), "--tag");
    EXPECT_EQ(report(1, "ssd", "south"), "--zone");
    EXPECT_EQ(report(0, "disk", "north"), "");
}

TEST(Topology, OnlyTheTagDelayedLeadsReadsToADelayedStandby) {
    const auto is_chosen = [](const std::string &wanted, bool lists_tag) {
        Topology topology(options_of({"--hosts", "a", "--read-port", "6433", "--tag", wanted}));
        std::string tags, members;
        routing::encode(tags, routing::NamedValue{"rack", "b"});
        if (lists_tag)
            routing::encode(tags, routing::NamedValue{"delayed", "true"});
        routing::encode(members, routing::ListedMember{"a", "a", 5432, true, std::int64_t{1} << 30});
        topology.take_status(*topology.servers().at(0), "ours", {.name = "a", .tags = tags, .members = members});
        topology.update();
        return !topology.read_servers().empty();
    };
    EXPECT_TRUE(is_chosen("delayed", true));
    EXPECT_FALSE(is_chosen("delayed", false));
    EXPECT_FALSE(is_chosen("rack=b", true));
}

TEST(Options, UnsafeOrContradictoryOnesAreRefused) {
    for (std::vector<std::string> wrong :
         std::vector<std::vector<std::string>>{{"--listen", "*"},
                                               {"--port", "70000"},
                                               {"--read-port", "6432"},
                                               {"--split-port", "6432"},
                                               {"--wait-timeout", "10s"},
                                               {"--zone", "a"},
                                               {"--sslmode", "verify-full"},
                                               {"--key-file=k", "--sslmode=disable"}}) {
        wrong.emplace_back("--hosts=a");
        EXPECT_THROW(options_of(wrong), UsageError) << wrong[0];
    }
    EXPECT_EQ(options_of({"--hosts=a", "--key-file=k", "--listen=*"}).ssl_mode, SslMode::require);
}

} // namespace
} // namespace pg_ha::router
