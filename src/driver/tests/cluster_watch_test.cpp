// SPDX-License-Identifier: PostgreSQL
#include "driver/cluster_watch.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

using std::chrono::milliseconds;

constexpr NodeId london{1}, paris{2}, rome{3};
const Instant start = Instant{} + std::chrono::hours(1);

MemberStatus member(NodeId id, const char *name, Liveness liveness = Liveness::alive) {
    MemberStatus row;
    row.member.id = id;
    row.member.name = name;
    row.self = id == rome;
    row.liveness = liveness;
    row.last_heard = Duration{0};
    return row;
}

// As rome sees it.
Status led_by(NodeId primary, Term term, Role role = Role::primary) {
    Status status;
    status.members = {member(london, "london"), member(paris, "paris"), member(rome, "rome")};
    for (MemberStatus &row : status.members)
        if (row.member.id == primary) {
            row.is_primary = true;
            row.report.role = role;
            row.report.term = term;
        }
    return status;
}

TEST(ClusterWatch, tells_of_another_primary_once_it_is_open_for_writes) {
    ClusterWatch watch({"", Term::none});
    ASSERT_EQ(watch.look(led_by(london, Term{1}), start).size(), 1u);
    EXPECT_TRUE(watch.look(led_by(london, Term{1}), start + milliseconds(100)).empty());
    watch.primary_lost({LossCause::resigned, "london resigned"}, start + milliseconds(110));
    EXPECT_TRUE(watch.look(led_by(paris, Term{2}, Role::promoting), start + milliseconds(120)).empty());
    const std::vector<Change> changes = watch.look(led_by(paris, Term{2}), start + milliseconds(150));
    ASSERT_EQ(changes.size(), 1u);
    EXPECT_STREQ(changes[0].code, "new_primary");
    EXPECT_EQ(changes[0].old_primary + ">" + changes[0].new_primary + ": " + changes[0].text, "london>paris: london resigned");
    EXPECT_EQ(changes[0].without, milliseconds(50));
}

TEST(ClusterWatch, an_old_reason_is_not_that_of_the_next_failover) {
    ClusterWatch watch({"london", Term{1}});
    EXPECT_TRUE(watch.look(led_by(london, Term{1}), start).empty());
    watch.primary_lost({LossCause::resigned, "london resigned"}, start + milliseconds(1));
    EXPECT_TRUE(watch.look(led_by(london, Term{1}), start + milliseconds(500)).empty()); // it goes on all the same
    const std::vector<Change> changes = watch.look(led_by(paris, Term{2}), start + milliseconds(2500));
    ASSERT_EQ(changes.size(), 1u);
    EXPECT_EQ(changes[0].text, "london was silent");
    EXPECT_EQ(changes[0].cause, LossCause::timeout);
}

TEST(ClusterWatch, a_former_primary_does_not_call_itself_silent) {
    for (const bool switches_over : {true, false}) {
        ClusterWatch watch({"rome", Term{1}});
        watch.look(led_by(rome, Term{1}), start);
        Status deposed = led_by(NodeId::none, Term{1});
        deposed.role = Role::deposed;
        deposed.awaits_successor = switches_over;
        watch.look(deposed, start + milliseconds(10));
        EXPECT_EQ(watch.look(led_by(paris, Term{2}), start + milliseconds(20)).at(0).cause,
                  switches_over ? LossCause::switchover : LossCause::unknown);
    }
}

TEST(ClusterWatch, the_same_primary_in_a_later_term_is_a_failover_too) {
    ClusterWatch watch({"london", Term{1}});
    const std::vector<Change> changes = watch.look(led_by(london, Term{2}), start);
    ASSERT_EQ(changes.size(), 1u);
    EXPECT_LT(changes[0].without, Duration{0}) << "this run has not seen the one before";
}

// What rome says of its own election after london, with WAL up to these positions.
std::string at_risk(std::uint64_t london_at, std::uint64_t rome_at, std::vector<NodeId> sync_set, const PrimaryLoss &why = {}) {
    ClusterWatch watch({"london", Term{1}});
    watch.primary_lost(why, start);
    Status status = led_by(rome, Term{2}, Role::promoting);
    status.role = Role::promoting;
    for (MemberStatus &row : status.members) {
        row.member.voter = true;
        status.configuration.members.push_back(row.member);
    }
    status.configuration.sync.set = std::move(sync_set);
    status.members[0].report.local.position.lsn = Lsn{london_at};
    status.members[2].report.local.position.lsn = Lsn{rome_at};
    watch.look(status, start);
    status.role = status.members[2].report.role = Role::primary;
    status.members[2].report.local.position.lsn = Lsn{london_at + 1000}; // it writes, and its record changes
    status.configuration.sync.set = {rome};
    return watch.look(status, start).at(0).at_risk;
}

TEST(ClusterWatch, who_is_elected_knows_what_is_at_risk) {
    EXPECT_EQ(at_risk(5000, 2000, {london, paris, rome}), "nothing: commits had waited for standbys");
    EXPECT_EQ(at_risk(5000, 2000, {}), "up to 3000 bytes of WAL that only london had, and what london wrote after its last heartbeat");
    EXPECT_EQ(at_risk(2000, 2000, {}), "only what london wrote after its last heartbeat");
    EXPECT_EQ(at_risk(0, 2000, {}), "the WAL that only london had: the amount is unknown");
    EXPECT_EQ(at_risk(2000, 2000, {}, {LossCause::switchover, "any wording"}), "nothing: london switched over");
    EXPECT_EQ(at_risk(2000, 2000, {}, {LossCause::clean_stop, "any wording"}), "nothing: any wording");
    EXPECT_EQ(at_risk(2000, 2000, {}, {LossCause::crash, "london hands over"}), "only what london wrote after its last heartbeat");
    ClusterWatch watch({"london", Term{1}});
    EXPECT_EQ(watch.look(led_by(paris, Term{2}), start).at(0).at_risk, "") << "others do not know it";
}

TEST(ClusterWatch, a_member_is_lost_and_returns_once_each) {
    ClusterWatch watch({"london", Term{1}});
    Status status = led_by(london, Term{1});
    const auto codes = [&](Liveness paris_is) {
        status.members[1].liveness = paris_is;
        std::string text;
        for (const Change &change : watch.look(status, start))
            text += change.code;
        return text;
    };
    EXPECT_EQ(codes(Liveness::unreachable), "") << "it was never heard";
    EXPECT_EQ(codes(Liveness::alive), "");
    EXPECT_EQ(codes(Liveness::suspect), "");
    EXPECT_EQ(codes(Liveness::unreachable), "member_lost");
    EXPECT_EQ(codes(Liveness::suspect), "");
    EXPECT_EQ(codes(Liveness::unreachable), "");
    EXPECT_EQ(codes(Liveness::alive), "member_returned");
}

} // namespace
} // namespace pg_ha
