// SPDX-License-Identifier: PostgreSQL
//
// Of two processes that claim to be one member, the one at the member's address keeps its link.
#include "net/copy_watch.hpp"
#include "support.hpp"

namespace pg_ha::test {
namespace {

// The copy dials in while the member is down. The member then starts with this identity.
void expect_member_returns_as(std::uint64_t identity) {
    const std::uint16_t port_1 = next_port(), port_2 = next_port();
    TestNode n1(1, port_1);
    TestNode copy(2, next_port(), {port_1});
    TestNode real(identity, port_2, {port_1});
    real.options.node_name = "n2";
    n1.open();
    n1.runtime.set_peers({{NodeId{2}, "n2", MemberKind::data, true, {"127.0.0.1", port_2}, {}, 100}});
    copy.open();
    ASSERT_TRUE(until({&n1, &copy}, [&] { return !copy.up.empty(); }));
    real.open();
    EXPECT_TRUE(until({&n1, &copy, &real}, [&] {
        copy.send(1);
        real.send(1);
        return !real.up.empty() && copy.logged("two running processes have the identity");
    })) << copy.dump();
}

TEST(Copies, TheMemberDisplacesACopyThatCameFirst) { expect_member_returns_as(2); }

TEST(Copies, TheMemberDisplacesItAlsoWithANewIdentity) { expect_member_returns_as(9); }

TEST(Copies, OnlyALastingClaimIsReported) {
    CopyWatch watch;
    const CopyWatch::Time start = std::chrono::steady_clock::now();
    watch.observe("n2", "192.0.2.1", start);
    watch.observe("n2", "192.0.2.1", start + 3s);
    EXPECT_EQ(watch.claim(start + 11s), "") << "that may have been a restart";
    watch.observe("n2", "192.0.2.1", start + 60s);
    EXPECT_EQ(watch.claim(start + 60s), "") << "and that another one";
    watch.observe("n2", "192.0.2.1", start + 70s);
    EXPECT_EQ(watch.claim(start + 80s), "n2, from 192.0.2.1");
    EXPECT_EQ(watch.claim(start + 83s), "");
}

} // namespace
} // namespace pg_ha::test
