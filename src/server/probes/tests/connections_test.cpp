// SPDX-License-Identifier: PostgreSQL
#include "core/node_rejoin.hpp"
#include "probes/connection_probes.hpp"
#include "probes/listen_overflows.hpp"

#include <gtest/gtest.h>

#include <sstream>
#include <map>
#include <netinet/in.h>
#include <unistd.h>

namespace pg_ha {
namespace {

constexpr std::chrono::seconds generous{30};

// A socket on the loopback interface, which refuses connections until listen() is called.
struct Sockets : testing::Test {
    void SetUp() override {
        auto *generic = reinterpret_cast<sockaddr *>(&address.bytes);
        ASSERT_EQ(bind(server.get(), generic, address.length), 0);
        ASSERT_EQ(getsockname(server.get(), generic, &address.length), 0);
    }

    Fd server{socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0)};
    SocketAddress address = resolve_host({"127.0.0.1", 0}).addresses.at(0);
};

TEST(ListenOverflows, AreFoundByName) {
    std::istringstream netstat("IpExt: InNoRoutes\nIpExt: 1\nTcpExt: ListenDrops ListenOverflows\nTcpExt: 9 7\n");
    EXPECT_EQ(parse_listen_overflows(netstat), 7U);
    std::istringstream empty;
    EXPECT_FALSE(parse_listen_overflows(empty));
}

TEST_F(Sockets, AHandshakeTellsAnOpenPortFromAClosedOneAndGivesTheServerNothingToAccept) {
    EXPECT_EQ(answers_handshake(address, generous), false);
    ASSERT_EQ(listen(server.get(), 100), 0);
    int accepted = 0;
    for (int i = 0; i < 20; i++) {
        EXPECT_EQ(answers_handshake(address, generous), true);
        accepted += Fd(accept(server.get(), nullptr, nullptr)).get() >= 0 ? 1 : 0;
    }
    EXPECT_LT(accepted, 10) << "only a handshake that this process delays is completed";
}

TEST_F(Sockets, AnEmptyConnectionIsAnsweredWhenTheServerClosesIt) {
    ASSERT_EQ(listen(server.get(), 1), 0);
    SocketAddress announced;
    {
        EmptyConnection connection(address, [&announced](const SocketAddress &source) { announced = source; });
        ASSERT_EQ(connection.wait(std::chrono::milliseconds(100)), ProbeConnection::connected);
        SocketAddress client = {{}, sizeof(client.bytes)};
        close(accept(server.get(), reinterpret_cast<sockaddr *>(&client.bytes), &client.length));
        ASSERT_EQ(client.length, announced.length);
        EXPECT_EQ(memcmp(&client.bytes, &announced.bytes, client.length), 0);
        EXPECT_EQ(connection.wait(generous), ProbeConnection::none);
        EXPECT_FALSE(connection.failed());
    }
    EXPECT_EQ(announced.length, 0U);
}

// Member 1 is a witness, and member 2 is unreachable.
std::vector<ProbeTarget> targets_of(std::uint64_t self, std::uint64_t size) {
    std::vector<MemberStatus> members(size);
    for (std::uint64_t id = 1; id <= size; id++) {
        MemberStatus &row = members[id - 1];
        row.member.id = NodeId{id};
        row.member.kind = id == 1 ? MemberKind::witness : MemberKind::data;
        row.liveness = id == 2 ? Liveness::unreachable : Liveness::alive;
        row.self = id == self;
    }
    return choose_probe_targets(members);
}

TEST(ProbeTargets, EachLiveDataMemberIsProbedByItselfAndTwoPeersAtMost) {
    for (std::uint64_t size = 3; size <= 32; size++) {
        std::map<NodeId, std::uint64_t> probers;
        for (std::uint64_t self = 3; self <= size; self++) {
            EXPECT_EQ(targets_of(self, size).at(0).member, NodeId{self});
            for (const ProbeTarget &target : targets_of(self, size))
                probers[target.member]++;
        }
        EXPECT_EQ(probers.size(), size - 2);
        for (const auto &[member, count] : probers)
            EXPECT_EQ(count, std::min<std::uint64_t>(size - 2, 3));
    }
    EXPECT_TRUE(targets_of(9, 5).empty()) << "a server that is no member probes nothing";
}

TEST(ProbeTargets, AMemberThatRejoinsIsNotProbed) {
    std::vector<MemberStatus> members(2);
    members[0].self = true;
    members[1].liveness = Liveness::alive;
    EXPECT_EQ(choose_probe_targets(members).size(), 2U);
    members[1].report.local = rejoining_state(Timeline{1}, {Timeline{2}, Lsn{1}});
    EXPECT_EQ(choose_probe_targets(members).size(), 1U);
}

} // namespace
} // namespace pg_ha
