// SPDX-License-Identifier: PostgreSQL
#include "driver/lost_members.hpp"

#include "core/membership.hpp"
#include "core/quorum.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

using std::chrono::seconds;

constexpr seconds timeout{60};

// A primary's view. Each letter of the layout is a member, named db1, db2, ...: v a voter, l a learner, r a read
// replica, w a voting witness, x a witness without a vote. The first member is the primary.
class Scene {
public:
    explicit Scene(const std::string &layout) {
        status.role = Role::primary;
        status.term = Term{1};
        status.configuration_in_force = true;
        status.configuration.synchronous = false;
        for (const char kind : layout)
            add(kind);
        status.members.front().self = true;
        pass(seconds(1));
    }

    MemberStatus &add(char kind) {
        MemberStatus &row = status.members.emplace_back();
        row.member.id = static_cast<NodeId>(++added_);
        row.report.id = row.member.id;
        row.member.name = "db" + std::to_string(added_);
        row.member.voter = kind == 'v' || kind == 'w';
        row.member.kind = kind == 'w' || kind == 'x' ? MemberKind::witness : MemberKind::data;
        row.report.reads_only = kind == 'r';
        row.report.role = Role::standby;
        row.report.local.streaming = true;
        row.liveness = Liveness::alive;
        row.lag_bytes = 0;
        row.fitness.emplace();
        return row;
    }

    MemberStatus &db(int number) {
        return *std::ranges::find(status.members, "db" + std::to_string(number),
                                  [](const MemberStatus &row) { return row.member.name; });
    }
    void lose(int number) { db(number).liveness = Liveness::unreachable; }
    std::string outlook(int number) { return plan.outlook[db(number).member.id]; }

    std::string voters() const {
        std::string names;
        for (const MemberStatus &row : status.members)
            if (row.member.voter)
                names += (names.empty() ? "" : " ") + row.member.name;
        return names;
    }

    // Each second the policy decides, and the core's own rules then take one step.
    void pass(seconds time) {
        for (const Instant end = now + time; now < end; now += seconds(1)) {
            status.lease_until = has_lease ? now + seconds(2) : long_ago;
            status.configuration.members.clear();
            for (MemberStatus &row : status.members) {
                row.report.term = status.term;
                status.configuration.members.push_back(row.member);
            }
            plan = policy_.plan(status, setting, now, [this](NodeId) { return core_obstacle; });
            for (const RemovalPlan::Notice &event : plan.events)
                events.push_back(event.code + (": " + event.text));
            step();
        }
    }

    Status status;
    Instant now = Instant{} + std::chrono::hours(1);
    seconds setting = timeout;
    bool has_lease = true;
    bool core_is_stuck = false;
    bool removes_by_time_alone = false; // the negative control
    std::string core_obstacle;
    RemovalPlan plan;
    std::vector<std::string> events;

private:
    void step() {
        MembershipFacts facts;
        facts.self = status.members.front().member.id;
        facts.synchronous = false;
        for (const MemberStatus &row : status.members) {
            const NodeId id = row.member.id;
            if (row.liveness == Liveness::alive && row.report.local.streaming)
                facts.caught_up.insert(id);
            if (row.report.reads_only)
                facts.readers.insert(id);
            if (id == plan.remove || (removes_by_time_alone && plan.outlook.contains(id)))
                facts.replaced.insert(id);
        }
        const std::optional<MembershipStep> step = next_step(status.configuration, facts);
        if (!step || core_is_stuck)
            return;
        std::erase_if(status.members, [&step](const MemberStatus &row) { return !step->next.find(row.member.id); });
        for (MemberStatus &row : status.members)
            row.member = *step->next.find(row.member.id);
    }

    LostMembers policy_;
    int added_ = 0;
};

TEST(LostMembers, a_voter_is_removed_after_the_timeout_once_a_replacement_has_caught_up) {
    Scene scene("vvv");
    scene.lose(3);
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.outlook(3), "is due for removal, but no replacement has caught up");
    scene.add('l');
    scene.pass(seconds(3));
    EXPECT_EQ(scene.voters(), "db1 db2 db4");
    EXPECT_EQ(scene.events, (std::vector<std::string>{
                                "removal_planned: db3 is due for removal in 60 s, but no replacement has caught up",
                                "removal_waits: db3 is due for removal, but no replacement has caught up",
                                "member_removed: db3 was removed after pg_ha.removal_timeout"}));
}

TEST(LostMembers, each_interruption_starts_the_timer_again) {
    const std::vector<std::function<void(Scene &, bool)>> interruptions = {
        [](Scene &s, bool on) { s.db(3).liveness = on ? Liveness::alive : Liveness::unreachable; },
        [](Scene &s, bool on) { s.db(3).reason_codes = on ? "recloning" : ""; },
        [](Scene &s, bool on) { s.status.configuration.paused = on; },
        [](Scene &s, bool on) { s.has_lease = !on; },
        [](Scene &s, bool on) { s.setting = on ? seconds(0) : timeout; },
        [](Scene &s, bool on) { s.status.role = on ? Role::standby : Role::primary; },
        [](Scene &s, bool) { s.status.term = Term{2}; },
        [](Scene &s, bool on) { s.now += on ? timeout : seconds(0); }, // the primary hangs
    };
    for (std::size_t i = 0; i < interruptions.size(); i++) {
        Scene scene("vvvl");
        scene.lose(3);
        scene.pass(timeout - seconds(5));
        for (const bool on : {true, false}) {
            interruptions[i](scene, on);
            scene.pass(seconds(1));
        }
        scene.pass(timeout - seconds(5));
        EXPECT_EQ(scene.voters(), "db1 db2 db3") << i;
        scene.pass(seconds(10));
        EXPECT_EQ(scene.voters(), "db1 db2 db4") << i;
    }
}

TEST(LostMembers, says_why_it_waits) {
    const std::string none = "no replacement has caught up";
    const std::vector<std::pair<std::string, std::function<void(Scene &)>>> cases = {
        {none, [](Scene &s) { s.db(4).lag_bytes = 1 << 30; }},
        {none, [](Scene &s) { s.db(4).report.local.streaming = false; }},
        {none, [](Scene &s) { s.db(4).report.local.position.lsn = Lsn{1 << 30}; }}, // not replayed
        {none, [](Scene &s) { s.db(4).lag_ms = 60000; }}, // a delayed standby of a quiet cluster
        {none, [](Scene &s) { s.db(4).fitness = Fitness{.defects = bit_of(Defect::replay_paused)}; }},
        {none, [](Scene &s) { s.db(4).fitness = Fitness{.candidacy = Candidacy::last_resort}; }},
        {none, [](Scene &s) { s.db(4).report.reads_only = true; }},
        {none, [](Scene &s) { s.db(4).member.priority = 0; }},
        {none, [](Scene &s) { s.db(4).member.kind = MemberKind::witness; }},
        {none, [](Scene &s) { s.db(4).fenced = true; }},
        {"db2 has not caught up", [](Scene &s) { s.db(2).report.local.streaming = false; }},
        {"the reachable voters are no majority", [](Scene &s) { s.lose(2); }},
        {"it is fenced by an operator", [](Scene &s) { s.db(3).fenced = true; }},
        {"it is still in the sync set", [](Scene &s) { s.db(3).in_sync_set = true; }},
        {"the core refuses", [](Scene &s) { s.core_obstacle = "the core refuses"; }},
        {"another change of the configuration is in progress",
         [](Scene &s) { s.status.configuration_in_force = false; }},
    };
    for (const auto &[reason, arrange] : cases) {
        Scene scene("vvvl");
        scene.lose(3);
        arrange(scene);
        scene.pass(2 * timeout);
        ASSERT_EQ(scene.voters(), "db1 db2 db3") << reason;
        EXPECT_EQ(scene.outlook(3), "is due for removal, but " + reason);
    }
}

TEST(LostMembers, one_replacement_justifies_one_removal_also_across_a_slow_core_and_a_failover) {
    Scene scene("vvvvvl");
    scene.lose(4);
    scene.lose(5);
    scene.core_is_stuck = true;
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.outlook(5), "is due for removal, but db4 is removed first");
    scene.core_is_stuck = false;
    scene.pass(seconds(1));
    ASSERT_EQ(scene.voters(), "db1 db2 db3 db5");
    scene.status.term = Term{2};
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db5 db6");
}

TEST(LostMembers, replacements_that_already_vote_count) {
    Scene scene("vvvvv");
    scene.lose(4);
    scene.lose(5);
    scene.add('l');
    scene.add('l');
    scene.pass(seconds(5));
    ASSERT_EQ(scene.voters(), "db1 db2 db3 db4 db5 db6 db7");
    scene.pass(timeout);
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db6 db7");
}

// The core gives votes to any two learners that stream.
TEST(LostMembers, a_vote_alone_makes_no_replacement) {
    const std::vector<std::function<void(MemberStatus &)>> flaws = {
        [](MemberStatus &row) { row.member.kind = MemberKind::witness; },
        [](MemberStatus &row) { row.member.priority = 0; },
        [](MemberStatus &row) { row.report.local.position.lsn = Lsn{1 << 30}; },
        [](MemberStatus &row) { row.fitness->candidacy = Candidacy::last_resort; },
        [](MemberStatus &row) { row.fenced = true; },
    };
    for (std::size_t i = 0; i < flaws.size(); i++) {
        Scene scene("vvv");
        scene.lose(3);
        flaws[i](scene.add('l'));
        flaws[i](scene.add('l'));
        scene.pass(2 * timeout);
        EXPECT_EQ(scene.voters(), "db1 db2 db3 db4 db5") << i;
        scene.add('l');
        scene.pass(seconds(3));
        EXPECT_EQ(scene.voters(), "db1 db2 db4 db5 db6") << i;
    }
}

TEST(LostMembers, each_lost_voter_gets_the_replacement_of_its_kind) {
    Scene scene("vvvvw");
    scene.lose(4);
    scene.lose(5);
    scene.add('x');
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db4 db6");
    scene.add('l');
    scene.pass(seconds(3));
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db6 db7");
}

TEST(LostMembers, a_lost_replacement_is_replaced_in_turn) {
    Scene scene("vvvvv");
    scene.lose(4);
    scene.lose(5);
    scene.add('l');
    scene.pass(2 * timeout);
    ASSERT_EQ(scene.voters(), "db1 db2 db3 db5 db6");
    scene.lose(6);
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db5 db6");
    scene.add('l');
    scene.pass(seconds(3));
    EXPECT_EQ(scene.status.members.size(), 5U);
    scene.add('l');
    scene.pass(seconds(3));
    EXPECT_EQ(scene.voters(), "db1 db2 db3 db7 db8");
}

TEST(LostMembers, a_witness_replaces_a_witness) {
    Scene scene("vvwx");
    scene.lose(3);
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.voters(), "db1 db2 db4");
}

TEST(LostMembers, the_majority_does_not_move_into_one_zone) {
    Scene scene("vvvl");
    for (const auto &[number, zone] : {std::pair(1, "a"), {2, "b"}, {3, "c"}, {4, "a"}})
        scene.db(number).report.zone = zone;
    scene.lose(3);
    scene.pass(2 * timeout);
    EXPECT_EQ(scene.outlook(3), "is due for removal, but the majority would then depend on zone a");
    scene.db(4).report.zone = "d";
    scene.pass(seconds(3));
    EXPECT_EQ(scene.voters(), "db1 db2 db4");
}

TEST(LostMembers, a_read_replica_needs_no_replacement_unless_its_whole_zone_is_lost) {
    Scene scene("vvvrr");
    scene.db(5).report.zone = "far";
    scene.lose(4);
    scene.lose(5);
    scene.pass(2 * timeout);
    ASSERT_EQ(scene.status.members.size(), 4U);
    EXPECT_EQ(scene.outlook(5), "is due for removal, but all of zone far is unreachable");
    scene.add('r').report.zone = "far";
    scene.pass(seconds(1));
    EXPECT_EQ(scene.status.members.back().member.name, "db6");
    EXPECT_EQ(scene.status.members.size(), 4U);
}

// Zones are in the members' reports, which no member stores.
TEST(LostMembers, a_second_site_survives_a_restart_of_the_first) {
    for (const std::string zone : {"near", ""}) {
        Scene scene("vvvr");
        scene.db(1).report.zone = zone;
        scene.db(4).report = {};
        scene.lose(4);
        scene.pass(2 * timeout);
        EXPECT_EQ(scene.status.members.size(), zone.empty() ? 3U : 4U);
    }
}

TEST(LostMembers, the_second_of_two_servers_needs_a_replacement) {
    Scene scene("vl");
    scene.lose(2);
    scene.pass(2 * timeout);
    ASSERT_EQ(scene.status.members.size(), 2U);
    scene.add('l');
    scene.pass(seconds(1));
    ASSERT_EQ(scene.status.members.size(), 2U);
    EXPECT_EQ(scene.status.members.back().member.name, "db3");
}

// Over all small clusters, losses of a minority and numbers of new servers: in how many cases does the cluster end
// with fewer voters than it had, or keep a lost voter although a new server has come for each?
int wrong_outcomes(bool removes_by_time_alone) {
    int wrong = 0;
    for (std::size_t voters = 3; voters <= 7; voters++)
        for (std::size_t lost = 1; voters - lost >= majority(voters); lost++)
            for (std::size_t added = 0; added <= lost + 1; added++) {
                Scene scene(std::string(voters, 'v'));
                scene.removes_by_time_alone = removes_by_time_alone;
                for (std::size_t i = 0; i < lost; i++)
                    scene.lose(static_cast<int>(voters - i));
                scene.pass(seconds(1));
                for (std::size_t i = 0; i < added; i++)
                    scene.add('l');
                scene.pass(2 * timeout);
                const auto still_lost = static_cast<std::size_t>(
                    std::ranges::count(scene.status.members, Liveness::unreachable, &MemberStatus::liveness));
                if (scene.status.configuration.voter_count() < voters || still_lost != lost - std::min(lost, added))
                    wrong++;
            }
    return wrong;
}

TEST(LostMembers, as_many_voters_are_removed_as_are_replaced) { EXPECT_EQ(wrong_outcomes(false), 0); }

TEST(LostMembers, control_a_removal_by_time_alone_shrinks_the_cluster) { EXPECT_GT(wrong_outcomes(true), 0); }

} // namespace
} // namespace pg_ha
