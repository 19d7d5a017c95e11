// SPDX-License-Identifier: PostgreSQL
//
// How a node begins, what a reload may change, and the words that people read.
#include "core/node.hpp"
#include "core/quorum.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace start {

namespace {

constexpr NodeId self{1};

template <class T> const T *first(const Outputs &outputs) {
    for (const Output &output : outputs)
        if (const auto *found = std::get_if<T>(&output))
            return found;
    return nullptr;
}

// The only voter of its cluster, PostgreSQL writable: what a server of a cluster of one starts as.
class Alone : public testing::Test {
protected:
    Settings settings;
    DurableState disk;
    LocalState local;
    Instant now{seconds(1000)};

    void SetUp() override {
        settings.cluster = {1, 2};
        settings.node_name = "n1";
        Configuration c;
        c.cluster = settings.cluster;
        c.version = {Term{3}, 1};
        c.recorded_by = self;
        c.lease = settings.lease_duration;
        c.members = {{self, "n1", MemberKind::data, true, {"h", 1}, {"h", 2}, 100}};
        c.sync = {{self}, 1};
        disk = {self, "n1", Incarnation{2}, Term{3}, self, c};
        disk.writes_on = Timeline{3};
        local = {false, true, {Timeline{3}, Lsn{1000}}, Lsn{1000}, false, 0};
    }
    Node make() { return Node(settings, disk, local, 1, now); }
};

TEST_F(Alone, AWitnessCannotPassOnTheSystemIdentifierOfAnotherVersion) {
    constexpr NodeId witness{2};
    settings.system_identifier = disk.configuration.system_identifier = 15;
    disk.configuration.members.push_back({witness, "w", MemberKind::witness, true, {"h", 3}, {}, 0});
    local.in_recovery = true;
    VoteReply reply;
    reply.configuration = disk.configuration;
    reply.configuration->version.index++;
    reply.configuration->system_identifier = 17;
    Node node = make();
    node.start(now);
    node.step(Received{{settings.cluster, witness, self, Incarnation{1}, Term{3}, reply}}, now);
    EXPECT_EQ(node.durable().configuration.version, reply.configuration->version);
    EXPECT_EQ(node.durable().configuration.system_identifier, 15u);
}

TEST_F(Alone, ResumesItsTerm) {
    Node node = make();
    node.start(now);
    EXPECT_EQ(node.status(now).role, Role::primary);
    EXPECT_EQ(node.durable(), disk);
}

TEST_F(Alone, ReportsItsWaitForTheOtherMembersOnlyWhileItLasts) {
    disk.configuration.members.push_back({NodeId{2}, "n2", MemberKind::data, false, {"h", 3}, {"h", 4}, 100});
    Node node = make();
    node.start(now);
    EXPECT_EQ(node.status(now).reason, "resumes its term when the other members have answered, or after one lease");
    for (const Instant end = now + 2 * settings.lease_duration; now < end; now += milliseconds(100)) {
        node.step(Sampled{local, {}}, now);
        node.step(Tick{}, now);
    }
    EXPECT_EQ(node.status(now).reason, "has resumed its term");
}

// An operator has forced another server.  This one was killed, or cut off, before it had that one's record.
TEST_F(Alone, DoesNotLeadOnceItHasHeardOfALaterTerm) {
    disk.term = Term{64};
    disk.voted_for = NodeId::none;
    for (const bool in_recovery : {false, true}) {
        local.in_recovery = in_recovery;
        Node node = make();
        node.start(now);
        for (int i = 0; i < 100; ++i) {
            now += milliseconds(100);
            node.step(Sampled{local, {}}, now);
            node.step(Tick{}, now);
        }
        EXPECT_EQ(node.status(now).role, in_recovery ? Role::standby : Role::deposed);
        EXPECT_EQ(node.durable().term, Term{64});
        if (in_recovery) {
            EXPECT_NE(node.status(now).reason.find("an operator has made another server"), std::string::npos) << node.status(now).reason;
            EXPECT_EQ(node.forced_failover(now).obstacle, "") << "that one may be gone";
        }
    }
}

TEST_F(Alone, DoesNotForgetThatItIsAMemberWhenItsFirstSaveFails) {
    Node node = make();
    node.start(now);
    node.step(PersistFailed{}, now);
    EXPECT_EQ(node.durable(), disk);
    EXPECT_EQ(node.status(now).role, Role::deposed) << "fenced, and restarts as a standby";
    EXPECT_EQ(node.status(now).lease_until, long_ago);
}

TEST_F(Alone, AReloadChangesTimingButNotWhoItIs) {
    Node node = make();
    node.start(now);
    Settings changed = settings;
    changed.node_name = "other";
    changed.kind = MemberKind::witness;
    changed.cluster = {7, 7};
    changed.heartbeat_interval = milliseconds(50);
    node.reconfigure(changed);
    now = node.next_deadline();
    node.step(Tick{}, now);
    EXPECT_EQ(node.next_deadline(), now + milliseconds(50));
    // Still its old cluster: a message for the other one is not for this node.
    EXPECT_TRUE(node.step(Received{{{7, 7}, NodeId{2}, self, Incarnation{1}, Term{9}, JoinRequest{}}}, now).empty());
}

TEST_F(Alone, RefusesANewMemberWhenTheClusterIsFull) {
    for (unsigned n = 2; n <= 32; ++n)
        disk.configuration.members.push_back(
            {NodeId{n}, "n" + std::to_string(n), MemberKind::data, false, {"h", 1}, {"h", 2}, 100});
    Node node = make();
    node.start(now);
    const Member applicant{NodeId{40}, "n40", MemberKind::data, false, {"new", 1}, {"h", 2}, 100};
    const Outputs out =
        node.step(Received{{settings.cluster, applicant.id, self, Incarnation{1}, Term{0}, JoinRequest{applicant, 0}}}, now);
    ASSERT_TRUE(first<Send>(out));
    const auto *rejected = std::get_if<Rejected>(&first<Send>(out)->body);
    ASSERT_TRUE(rejected);
    EXPECT_EQ(rejected->why, Rejection::cluster_full);
}

TEST(Words, ArePrintedAsPeopleExpect) {
    EXPECT_EQ(to_string(ClusterId{0x12, 0xABC}), "00000000000000120000000000000abc");
    EXPECT_STREQ(to_string(Liveness::alive), "alive");
    EXPECT_STREQ(to_string(Liveness::suspect), "suspect");
    EXPECT_STREQ(to_string(Liveness::unreachable), "unreachable");
    EXPECT_STREQ(to_string(Refusal::not_eligible), "candidate may not become primary");
    EXPECT_STREQ(to_string(Refusal::not_voter), "does not vote");
}

TEST(Words, ATooShortHeartbeatIntervalIsNamed) {
    Settings settings;
    settings.node_name = "n1";
    settings.heartbeat_interval = milliseconds(5);
    ASSERT_EQ(validate(settings).size(), 1u);
    EXPECT_EQ(validate(settings)[0].message, "heartbeat interval is too short");
}

TEST(Words, NobodyIsNoMajority) {
    EXPECT_EQ(majority_instant(Configuration{}, {}, self, Instant{seconds(5)}), long_ago);
}

} // namespace

} // namespace start
