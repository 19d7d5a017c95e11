// SPDX-License-Identifier: PostgreSQL
//
// How many servers and witnesses vote depends on the members, and not on the order in which they have arrived.
#include "core/membership.hpp"
#include "core/quorum.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace pg_ha::arrival {

namespace {

// The members of one cluster. A letter names a kind: s is a server, w a witness, and r a read replica.
class Members {
public:
    Members() {
        facts.self = add('s');
        configuration.members = {facts.applicants.at(facts.self)};
        configuration.members[0].voter = true;
        configuration.sync = {{facts.self}, 1};
    }

    NodeId add(char kind) {
        const auto id = static_cast<NodeId>(facts.applicants.size() + 1);
        const MemberKind member_kind = kind == 'w' ? MemberKind::witness : MemberKind::data;
        facts.applicants[id] = {id, kind + std::to_string(raw(id)), member_kind, false, {"h", 1}, {"h", 2}, 100};
        facts.caught_up.insert(id);
        facts.ready.insert(id);
        if (kind == 'r')
            facts.readers.insert(id);
        return id;
    }

    void arrive(const std::string &kinds) {
        for (const char kind : kinds) {
            add(kind);
            settle();
        }
    }

    // One letter for the zone of each member, in the order of their arrival.
    void place(const std::string &zones) {
        for (std::size_t i = 0; i < zones.size(); i++)
            facts.zones[static_cast<NodeId>(i + 1)] = zones.substr(i, 1);
    }

    void stop(NodeId id) {
        facts.caught_up.erase(id);
        facts.ready.erase(id);
    }

    void settle() {
        for (int steps = 0; steps < 100; steps++) {
            const std::optional<MembershipStep> step = next_step(configuration, facts);
            if (!step)
                return;
            const auto changed = std::ranges::count_if(step->next.members, [this](const Member &member) {
                return member.voter != configuration.is_voter(member.id);
            });
            EXPECT_LE(changed + (step->next.sync != configuration.sync), 1) << step->reason;
            configuration = step->next;
        }
        ADD_FAILURE() << "the steps do not end";
    }

    // One letter for each voter, sorted.
    std::string voters() const {
        std::string kinds;
        for (const Member &member : configuration.members)
            if (member.voter)
                kinds += member.name[0];
        std::ranges::sort(kinds);
        return kinds;
    }

    Configuration configuration;
    MembershipFacts facts;
};

// The largest odd number of voters that has servers before witnesses, and more servers than witnesses.
std::string expected_voters(const std::string &kinds) {
    const auto servers = static_cast<std::size_t>(std::ranges::count(kinds, 's'));
    const auto witnesses = static_cast<std::size_t>(std::ranges::count(kinds, 'w'));
    const std::string all = std::string(servers, 's') + std::string(std::min(witnesses, servers - 1), 'w');
    return all.substr(0, all.size() - (all.size() + 1) % 2);
}

// Each sequence of up to `length` kinds.
std::vector<std::string> all_orders(std::size_t length) {
    std::vector<std::string> orders{""};
    for (std::size_t i = 0; orders[i].size() < length; i++)
        for (const char kind : {'s', 'w', 'r'})
            orders.push_back(orders[i] + kind);
    return orders;
}

} // namespace

TEST(Arrival, EveryOrderOfUpToSevenMembersGivesTheSameVoters) {
    for (const bool synchronous : {true, false})
        for (const std::string &order : all_orders(6)) {
            Members members;
            members.facts.synchronous = synchronous;
            members.arrive(order);
            const std::string expected = expected_voters("s" + order);
            ASSERT_EQ(members.voters(), expected) << "s" << order;
            for (const Member &member : members.configuration.members) {
                const bool counts = synchronous && member.voter && member.kind == MemberKind::data;
                ASSERT_TRUE(!counts || contains(members.configuration.sync.set, member.id)) << "s" << order;
            }
        }
}

// As after a forced failover: all are members, and only the primary votes.
TEST(Arrival, EveryOrderOfReturnGivesTheSameVoters) {
    for (const std::string &order : all_orders(4)) {
        Members members;
        std::vector<NodeId> absent;
        for (const char kind : order) {
            absent.push_back(members.add(kind));
            members.stop(absent.back());
        }
        members.settle();
        for (const NodeId id : absent) {
            members.facts.caught_up.insert(id);
            members.facts.ready.insert(id);
            members.settle();
        }
        ASSERT_EQ(members.voters(), expected_voters("s" + order)) << "s" << order;
    }
}

TEST(Arrival, AServerTakesTheVoteOfAWitnessOnlyWhenItKeepsUp) {
    Members members;
    members.arrive("sw");
    const NodeId third = members.add('s');
    members.facts.ready.erase(third);
    members.settle();
    EXPECT_EQ(members.voters(), "ssw") << "as release 1.3 has left it";
    members.facts.ready.insert(third);
    members.settle();
    EXPECT_EQ(members.voters(), "sss");
}

TEST(Arrival, AWitnessKeepsItsVoteWhileAFailoverWouldNeedMoreThanTheOthers) {
    Members members;
    members.arrive("sw");
    const auto standby = static_cast<NodeId>(2);
    members.stop(standby);
    members.facts.lost[standby] = "unreachable";
    members.arrive("s");
    EXPECT_EQ(members.voters(), "sssw");
    EXPECT_EQ(members.configuration.sync.quorum, 2) << "the third server has a copy of each commit";
}

TEST(Arrival, AnUnreachableWitnessLosesItsVoteFirst) {
    for (const auto gone : {static_cast<NodeId>(4), static_cast<NodeId>(5)}) {
        Members members;
        members.arrive("ssww");
        members.stop(gone);
        members.arrive("s");
        EXPECT_EQ(members.voters(), "ssssw");
        EXPECT_FALSE(members.configuration.is_voter(gone));
    }
}

// The zones are known from the start, or only after the third server has taken the vote, as release 1.4 left it.
TEST(Arrival, AWitnessVotesExactlyIfThatSavesTheMajorityFromTheLossOfAZone) {
    for (const std::string order : {"ssw", "sws", "wss"})
        for (int layout = 0; layout < 4 * 27; layout++) {
            const std::string zones = {'a', "abc"[layout % 3], "abc"[layout / 3 % 3], "abc"[layout / 9 % 3]};
            Members members;
            members.facts.synchronous = layout / 27 % 2 == 0;
            members.place(layout < 2 * 27 ? zones : "");
            members.arrive(order);
            members.place(zones);
            members.settle();
            std::set<char> of_servers, of_voters;
            for (const Member &member : members.configuration.members) {
                if (member.kind == MemberKind::data)
                    of_servers.insert(zones[raw(member.id) - 1]);
                if (member.voter)
                    of_voters.insert(zones[raw(member.id) - 1]);
            }
            const bool can_survive = std::set(zones.begin(), zones.end()).size() == 3;
            ASSERT_EQ(of_voters.size() == 3, can_survive) << order << " " << zones;
            ASSERT_EQ(members.voters(), can_survive && of_servers.size() == 2 ? "ssw" : "sss") << order << " " << zones;
            ASSERT_TRUE(members.configuration.is_voter(members.facts.self));
        }
}

TEST(Arrival, AServerKeepsItsVoteInACrowdedZoneWhileItIsNeeded) {
    using Change = void (*)(Members &);
    for (const Change change : std::initializer_list<Change>{
             [](Members &m) { m.stop(NodeId{2}); }, [](Members &m) { m.stop(NodeId{3}); },
             [](Members &m) { m.facts.zones.erase(NodeId{3}); }, [](Members &m) { m.facts.min_sync_standbys = 2; },
             [](Members &m) { m.facts.applicants[NodeId{2}].priority = 0; }}) {
        Members members;
        members.arrive("sws");
        members.place("abca");
        change(members);
        members.settle();
        EXPECT_EQ(members.voters(), "sss");
        EXPECT_EQ(members.configuration.sync.set.size(), 3U);
    }
}

} // namespace pg_ha::arrival
