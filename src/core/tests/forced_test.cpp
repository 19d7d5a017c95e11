// SPDX-License-Identifier: PostgreSQL
//
// A failover that an operator forces: what stands in its way, that it is stored before anybody hears of
// it, and that the old primary, if it was the only voter, asks before it acknowledges anything again.
#include "core/node.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace forced {

namespace {

constexpr ClusterId cluster{1, 2};
constexpr NodeId self{1}, other{2}, third{3};

template <class T> const T *first(const Outputs &outputs) {
    for (const Output &output : outputs)
        if (const auto *found = std::get_if<T>(&output))
            return found;
    return nullptr;
}

Member member(NodeId id, MemberKind kind, bool voter) {
    return {id, "n" + std::to_string(raw(id)), kind, voter, {"h", 1}, {"h", 2}, 100};
}

// Node 1 of a pair: by default the standby, a learner, long after the primary fell silent.
class Forced : public testing::Test {
protected:
    Settings settings;
    DurableState disk;
    LocalState local;
    Instant now{seconds(1000)};
    std::unique_ptr<Node> node;

    void SetUp() override {
        settings.cluster = cluster;
        settings.node_name = "n1";
        disk.self = self;
        disk.node_name = "n1";
        disk.incarnation = static_cast<Incarnation>(1);
        disk.term = static_cast<Term>(3);
        disk.configuration.cluster = cluster;
        disk.configuration.lease = settings.lease_duration;
        disk.configuration.version = {disk.term, 7};
        disk.configuration.members = {member(self, MemberKind::data, false), member(other, MemberKind::data, true)};
        disk.configuration.sync = {{other}, 1};
        local.position_known = true;
        local.position = {static_cast<Timeline>(3), static_cast<Lsn>(1000)};
    }

    Outputs start() {
        node = std::make_unique<Node>(settings, disk, local, 1, now);
        return node->start(now);
    }

    Outputs step(const Event &event) {
        Outputs all = node->step(event, now);
        if (first<CloseGate>(all))
            for (Output &output : node->step(GateClosed{local}, now))
                all.push_back(std::move(output));
        return all;
    }

    Outputs receive(NodeId from, Term term, Body body) {
        return step(Received{{cluster, from, self, static_cast<Incarnation>(1), term, std::move(body)}});
    }

    Heartbeat heartbeat(NodeId from, Role role, Position position = {}) {
        Heartbeat heartbeat;
        heartbeat.sent = now;
        heartbeat.primary = role == Role::primary ? from : NodeId::none;
        heartbeat.config_version = disk.configuration.version;
        heartbeat.self.id = from;
        heartbeat.self.incarnation = static_cast<Incarnation>(1);
        heartbeat.self.sequence = static_cast<std::uint64_t>(now.time_since_epoch().count());
        heartbeat.self.role = role;
        heartbeat.self.term = disk.term;
        heartbeat.self.local.position = position;
        heartbeat.self.local.position_known = position.lsn != Lsn::none;
        return heartbeat;
    }

    std::string obstacle() { return node->forced_failover(now).obstacle; }

    // The only voter, writable, with a learner.
    void be_the_old_primary() {
        disk.configuration.members[0].voter = true;
        disk.configuration.members[1].voter = false;
        disk.configuration.sync = {{self}, 1};
        disk.configuration.recorded_by = self;
        disk.voted_for = self;
        local.in_recovery = false;
    }
    Instant lease_after(const Event &event) {
        const Outputs outputs = step(event);
        const SetLease *lease = first<SetLease>(outputs);
        return lease ? lease->until : long_ago;
    }
    HeartbeatReply reply(bool follows) {
        HeartbeatReply reply;
        reply.sent = now;
        reply.follows = follows;
        reply.promised = lease_most;
        reply.self.id = other;
        return reply;
    }
};

} // namespace

TEST_F(Forced, TermVoteAndConfigurationAreStoredAtOnceBeforeAnythingIsSentOrPromoted) {
    start();
    now += seconds(3);
    ASSERT_EQ(obstacle(), "");
    const Outputs outputs = step(ForceFailover{});
    std::size_t persisted = 0, sent = 0, promoted = 0;
    for (const Output &output : outputs) {
        if (const auto *persist = std::get_if<Persist>(&output)) {
            ++persisted;
            EXPECT_EQ(sent + promoted, 0u);
            const DurableState &state = persist->state;
            EXPECT_GE(raw(state.term), 3u + 16u);
            EXPECT_EQ(state.voted_for, self);
            EXPECT_EQ(state.configuration.version, (Version{state.term, 8}));
            EXPECT_TRUE(state.configuration.is_voter(self));
            EXPECT_EQ(state.configuration.voter_count(), 1u);
            ASSERT_NE(state.configuration.find(other), nullptr) << "it stays a member, so that it is told";
            EXPECT_EQ(state.configuration.sync, (SyncRule{{self}, 1}));
        }
        sent += std::holds_alternative<Send>(output);
        promoted += std::holds_alternative<Promote>(output);
    }
    EXPECT_EQ(persisted, 1u);
    EXPECT_EQ(promoted, 1u);
    EXPECT_TRUE(std::holds_alternative<CloseGate>(outputs.front())) << "the gate is shut first";
    ASSERT_NE(first<Note>(outputs), nullptr);
    EXPECT_NE(first<Note>(outputs)->reason.find("FORCED FAILOVER"), std::string::npos);
}

// Simulator seed 3057: it would have been elected in the very term in which that one leads.
TEST_F(Forced, AnOnlyVoterThatHearsOfALaterTermFromAStandbyRemembersIt) {
    be_the_old_primary();
    for (const bool answered : {false, true}) {
        start();
        Heartbeat said = heartbeat(other, Role::standby);
        HeartbeatReply answer = reply(false);
        said.config_version = answer.config_version = {Term{64}, 8};
        answered ? receive(other, Term{64}, answer) : receive(other, Term{64}, said);
        EXPECT_EQ(node->status(now).role, Role::deposed);
        EXPECT_EQ(node->durable().term, Term{64});
        EXPECT_EQ(node->durable().voted_for, NodeId::none) << "so it does not lead again";
    }
}

// A failed save takes back that it stepped down, or that it gave its identity up.  And it alone is a majority.
TEST_F(Forced, AnOnlyVoterThatCannotSaveAcknowledgesNothingBesideItsSuccessor) {
    be_the_old_primary();
    for (const bool put_back : {false, true}) {
        SCOPED_TRACE(put_back ? "put back to an earlier time" : "only deposed");
        start();
        step(SyncInEffect{{{self}, 1}});
        now += milliseconds(201);
        step(Tick{});
        receive(other, disk.term, reply(true));
        ASSERT_GT(node->status(now).lease_until, now);
        Heartbeat successor = heartbeat(other, Role::primary, {static_cast<Timeline>(3), static_cast<Lsn>(1000)});
        successor.self.term = Term{64};
        Message message{cluster, other, self, static_cast<Incarnation>(1), Term{64}, successor};
        message.heard.saves = put_back ? node->durable().saves + 5 : 0;
        node->step(Received{message}, now);
        node->step(PersistFailed{}, now);
        EXPECT_LE(node->status(now).lease_until, now);
        now += milliseconds(300);
        step(Tick{});
        EXPECT_LE(node->status(now).lease_until, now);
    }
}

TEST_F(Forced, AStateFileThatCannotBeWrittenLeavesEverythingAsItWas) {
    start();
    now += seconds(3);
    step(ForceFailover{});
    step(PersistFailed{});
    EXPECT_EQ(node->durable().term, disk.term);
    EXPECT_EQ(node->durable().configuration, disk.configuration);
    EXPECT_EQ(node->status(now).role, Role::standby);
}

TEST_F(Forced, OnlyAStandbyThatKnowsItsPositionAndHasWaitedOneLeaseTakesOver) {
    start();
    EXPECT_NE(obstacle().find("started less than one lease ago"), std::string::npos);
    EXPECT_EQ(first<Persist>(step(ForceFailover{})), nullptr);
    now += seconds(3);
    local.position_known = false;
    step(Sampled{local, {}});
    EXPECT_NE(obstacle().find("local WAL"), std::string::npos);
    EXPECT_EQ(first<Persist>(step(ForceFailover{})), nullptr);
    settings.kind = MemberKind::witness;
    start();
    now += seconds(3);
    EXPECT_NE(obstacle().find("not a data node"), std::string::npos);
}

TEST_F(Forced, APrimaryThatIsHeardIsNotDeposed) {
    start();
    now += seconds(3);
    receive(other, disk.term, heartbeat(other, Role::primary, {static_cast<Timeline>(3), static_cast<Lsn>(1000)}));
    EXPECT_NE(obstacle().find("contact with n2"), std::string::npos) << obstacle();
    now += milliseconds(1900);
    EXPECT_NE(obstacle(), "");
    EXPECT_EQ(first<Persist>(step(ForceFailover{})), nullptr);
    now += milliseconds(200);
    EXPECT_EQ(obstacle(), "");
}

TEST_F(Forced, APrimaryThatOnlyOthersHearIsNotDeposed) {
    disk.configuration.members.push_back(member(third, MemberKind::witness, true));
    start();
    now += seconds(3);
    Heartbeat from_witness = heartbeat(third, Role::standby);
    from_witness.table = {heartbeat(other, Role::primary, local.position).self};
    receive(other, disk.term, heartbeat(other, Role::primary, local.position));
    now += seconds(3);
    EXPECT_EQ(obstacle(), "");
    from_witness.table[0].sequence += 1'000'000'000'000;
    from_witness.sent = now;
    receive(third, disk.term, from_witness);
    EXPECT_NE(obstacle().find("n2 is the primary"), std::string::npos) << obstacle();
}

TEST_F(Forced, ANodeWithMoreWalIsNotPassedOver) {
    disk.configuration.members.push_back(member(third, MemberKind::data, false));
    start();
    now += seconds(3);
    receive(third, disk.term, heartbeat(third, Role::standby, {static_cast<Timeline>(3), static_cast<Lsn>(1001)}));
    EXPECT_NE(obstacle().find("n3 has more WAL"), std::string::npos) << obstacle();
    now += milliseconds(1);
    receive(third, disk.term, heartbeat(third, Role::standby, {static_cast<Timeline>(2), static_cast<Lsn>(9999)}));
    EXPECT_EQ(obstacle(), "") << "an older timeline is less";
}

// The data files of n3 need WAL that is gone with a primary.
TEST_F(Forced, WhoCanNeverLeadWithItsWalDoesNotStandInTheWay) {
    disk.configuration.members = {member(self, MemberKind::data, true), member(other, MemberKind::data, true), member(third, MemberKind::data, true)};
    disk.configuration.sync = {{self, other, third}, 2};
    start();
    now += seconds(3);
    Heartbeat ahead = heartbeat(third, Role::standby, {static_cast<Timeline>(3), static_cast<Lsn>(1001)});
    ahead.self.local.promotable = false;
    receive(third, disk.term, ahead);
    EXPECT_NE(obstacle().find("n3 has more WAL"), std::string::npos) << "it may still replay that: " << obstacle();
    now += milliseconds(1);
    ahead = heartbeat(third, Role::standby, ahead.self.local.position);
    ahead.self.local.promotable = false;
    ahead.self.local.replayed = ahead.self.local.position.lsn;
    receive(third, disk.term, ahead);
    EXPECT_EQ(obstacle(), "");
}

TEST_F(Forced, VotersThatCanElectAreLeftToDoIt) {
    disk.configuration.members[0].voter = true;
    disk.configuration.members.push_back(member(third, MemberKind::witness, true));
    disk.configuration.sync = {{self, other}, 2};
    start();
    now += seconds(3);
    EXPECT_EQ(obstacle(), "") << "alone it can't";
    EXPECT_NE(node->forced_failover(now).price.find("acknowledged commits after"), std::string::npos) << "it was away, and may lack days";
    receive(third, disk.term, heartbeat(third, Role::standby));
    EXPECT_NE(obstacle().find("elect a primary by themselves"), std::string::npos) << obstacle();
    // With this node outside of S no vote helps, but an operator may.
    disk.configuration.sync = {{other}, 1};
    start();
    now += seconds(3);
    EXPECT_EQ(node->status(now).failover_reason, "there is no primary, and no majority of the voters: missing n2, n3");
    receive(third, disk.term, heartbeat(third, Role::standby));
    EXPECT_EQ(obstacle(), "");
    EXPECT_NE(node->forced_failover(now).price.find("are lost"), std::string::npos);
    EXPECT_EQ(node->status(now).failover_reason, "there is no primary: no reachable member is sure to have every commit: missing n2");
}

// Two operators, or one script at two sites.  Those out of sight may have held elections.
TEST_F(Forced, TwoForcedNodesNeverShareATerm) {
    std::set<Term> terms;
    const std::vector<Member> members = disk.configuration.members;
    for (const Member &forced : members)
        for (unsigned held = 0; held < 20; ++held) {
            disk.self = forced.id;
            disk.term = static_cast<Term>(3 + held);
            start();
            now += seconds(3);
            step(ForceFailover{});
            EXPECT_GE(raw(node->durable().term), raw(disk.term) + 16);
            terms.insert(node->durable().term);
            if (forced.id == other)
                EXPECT_EQ(raw(node->durable().term) % 32, 16u) << "far from the other one's";
            else
                EXPECT_EQ(raw(node->durable().term) % 32, 0u);
        }
}

// It may never open, and the operator forces another one then.  That one has to stay ahead.
TEST_F(Forced, AFurtherAttemptToOpenTakesOneTerm) {
    start();
    now += seconds(3);
    step(ForceFailover{});
    const Term forced = node->durable().term;
    step(PromotionFailed{"it took too long"});
    for (int i = 0; i < 200 && node->status(now).role != Role::promoting; ++i) {
        now += milliseconds(50);
        step(Tick{});
    }
    EXPECT_EQ(node->durable().term, next(forced));
}

// Each attempt takes a term, and 100,000 terms above its timeline no server can be promoted any more.
TEST_F(Forced, PromotionsThatFailAtOnceAreTriedEverMoreSlowly) {
    start();
    now += seconds(3);
    step(ForceFailover{});
    const Term forced = node->durable().term;
    for (const Instant end = now + seconds(60); now < end; now += milliseconds(50)) {
        step(PromotionFailed{"could not create promote"});
        step(Tick{});
    }
    EXPECT_GE(raw(node->durable().term), raw(forced) + 3);
    EXPECT_LE(raw(node->durable().term), raw(forced) + 10);
}

// ---- the old primary ---------------------------------------------------------------------------------------

// Where the loss of one voter is enough, the survivor tells the way on; what an election can mend needs none.
TEST_F(Forced, TheSurvivorOfAPairSaysHowToGoOn) {
    disk.configuration.members[0].voter = true;
    disk.configuration.sync = {{self, other}, 2};
    start();
    now += seconds(3);
    const std::string way_on = "if n2 is permanently lost, run SELECT ha_failover(accept_data_loss => true) here";
    EXPECT_EQ(node->status(now).failover_reason, "there is no primary, and no majority of the voters: missing n2; " + way_on);
    step(Sampled{local, {}});
    step(Tick{});
    EXPECT_EQ(node->status(now).reason, "started") << "it stood still for so long: others may have spoken";
    now = node->next_deadline();
    step(Tick{});
    EXPECT_EQ(node->status(now).reason, "waits: there is no primary, and no majority of the voters: missing n2; " + way_on);
    EXPECT_EQ(obstacle(), "") << "and that is true";
    receive(other, disk.term, heartbeat(other, Role::standby));
    EXPECT_EQ(node->status(now).failover_reason.find("permanently lost"), std::string::npos) << "it is here again";
    disk.configuration.members.push_back(member(third, MemberKind::witness, true));
    start();
    now += seconds(3);
    EXPECT_EQ(node->status(now).failover_reason, "there is no primary, and no majority of the voters: missing n2, n3")
        << "of three some may only be cut off";
}

TEST_F(Forced, ALearnerWhosePrimaryIsLostSaysHowToGoOn) {
    start();
    Heartbeat beat = heartbeat(other, Role::primary, local.position);
    beat.history = {{static_cast<Timeline>(3), Lsn::none}};
    receive(other, disk.term, beat);
    EXPECT_EQ(node->status(now).reason, "follows n2");
    now += seconds(5);
    const Status status = node->status(now);
    const std::string way_on = "; if n2 is permanently lost, run SELECT ha_failover(accept_data_loss => true) here";
    EXPECT_EQ(status.reason, "there is no primary: n2 is unreachable" + way_on);
    EXPECT_EQ(status.failover_reason, "automatic failover needs three voters, there is 1: add a server or a witness" + way_on);
    receive(other, disk.term, heartbeat(other, Role::primary, local.position));
    EXPECT_EQ(node->status(now).reason, "follows n2") << "it is back";
}

TEST_F(Forced, TheOnlyVoterAsksTheOtherMembersBeforeItAcknowledges) {
    be_the_old_primary();
    start();
    EXPECT_EQ(lease_after(SyncInEffect{{{self}, 1}}), long_ago);
    now += milliseconds(200);
    EXPECT_EQ(lease_after(Tick{}), long_ago);
    now += milliseconds(1);
    const Outputs outputs = receive(other, disk.term, reply(true));
    ASSERT_NE(first<SetLease>(outputs), nullptr) << "the other one knows of no other primary";
    EXPECT_GT(first<SetLease>(outputs)->until, now);
}

TEST_F(Forced, TheOnlyVoterGoesOnAloneAfterOneLease) {
    be_the_old_primary();
    start();
    step(SyncInEffect{{{self}, 1}});
    now += milliseconds(1800);
    EXPECT_EQ(lease_after(Tick{}), long_ago);
    now += milliseconds(300);
    EXPECT_GT(lease_after(Tick{}), now);
}

TEST_F(Forced, TheOnlyVoterIsDeposedByAnAnswerFromAForcedTerm) {
    be_the_old_primary();
    start();
    step(SyncInEffect{{{self}, 1}});
    now += milliseconds(1);
    HeartbeatReply forced = reply(false);
    forced.config_version = {static_cast<Term>(40), 8};
    receive(other, static_cast<Term>(40), forced);
    EXPECT_EQ(node->status(now).role, Role::deposed);
    EXPECT_EQ(node->durable().voted_for, NodeId::none) << "the operator's choice stands";
    now += seconds(5);
    EXPECT_EQ(lease_after(Tick{}), long_ago);
}

// Those that were passed over may have held elections in vain, up to any term: an archive may be full of numbers.
TEST_F(Forced, TheOnlyVoterLeadsAgainAfterATermInWhichOthersStoodInVain) {
    be_the_old_primary();
    start();
    step(SyncInEffect{{{self}, 1}});
    now += milliseconds(1);
    Heartbeat in_vain = heartbeat(other, Role::candidate);
    in_vain.config_version = {static_cast<Term>(2), 1};
    receive(other, static_cast<Term>(40), in_vain);
    ASSERT_EQ(node->status(now).role, Role::deposed);
    disk = node->durable();
    local.in_recovery = true; // it has restarted
    start();
    const auto promoted = [&] {
        now += milliseconds(50);
        return first<Promote>(step(Tick{})) != nullptr;
    };
    bool leads = false;
    for (int i = 0; i < 200 && !leads; ++i)
        leads = promoted();
    EXPECT_TRUE(leads) << node->status(now).reason;
    EXPECT_GT(raw(node->durable().term), 40u);
}

} // namespace forced
