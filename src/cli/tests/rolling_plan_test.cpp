// SPDX-License-Identifier: PostgreSQL
#include "cli/restart/plan.hpp"
#include "client/failure.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::size_t connections = 0;
constexpr std::size_t senders = 2;

// Three servers that behave as PostgreSQL and pg_ha do at a restart. db1 is the primary.
class RollingPlan : public testing::Test {
protected:
    RollingPlan() {
        for (const char *name : {"db1", "db2", "db3"}) {
            const RecoveryParameters values = {100, 8, 10, 0, 64};
            servers.push_back({.name = name, .primary = servers.empty(), .limits = Limits{values, values, values}});
        }
    }

    void configure(std::size_t limit, std::uint32_t value) {
        for (RollingServer &server : servers)
            server.limits.configured[limit] = value;
    }

    void promote(RollingServer &winner) {
        for (RollingServer &server : servers) {
            server.primary = &server == &winner;
            if (!server.delayed)
                server.limits.in_wal = winner.limits.running;
        }
    }

    // Returns the steps, and checks after each one that every standby can follow the primary.
    std::string run(std::set<std::string> forced = {}) {
        std::string steps;
        for (int count = 0; count < 10; count++) {
            const std::optional<Step> step = next_step(servers, forced);
            if (!step)
                break;
            RollingServer &server = *std::ranges::find(servers, step->name, &RollingServer::name);
            const bool lowers = step->kind == StepKind::lower_limits;
            steps += (lowers ? " lower:" : server.primary ? " switch:" : " ") + server.name;
            if (server.primary && !lowers)
                promote(servers[&server == servers.data() ? 1 : 0]);
            Limits &own = server.limits;
            for (std::size_t limit = 0; limit < own.running.size(); limit++)
                own.running[limit] = std::max(own.configured[limit], lowers ? 0 : own.in_wal[limit]);
            if (lowers)
                promote(server);
            server.pending.clear();
            server.outdated.clear();
            forced.erase(server.name);
            RollingServer &primary = *std::ranges::find_if(servers, &RollingServer::primary);
            for (RollingServer &other : servers)
                EXPECT_EQ(why_cannot_follow(other.limits.running, primary.limits.running), "") << steps;
        }
        return steps;
    }

    std::string failure_of(void (*check)(const RollingServers &)) const {
        try {
            check(servers);
        } catch (const Failure &failure) {
            return failure.what();
        }
        return "";
    }

    RollingServers servers;
};

TEST_F(RollingPlan, ALimitRisesOnTheStandbysFirst) {
    configure(connections, 200);
    EXPECT_EQ(failure_of(refuse_unequal_limits), "");
    EXPECT_EQ(run(), " db2 db3 switch:db1");
    EXPECT_EQ(failure_of(require_configured_limits), "");
}

TEST_F(RollingPlan, ALimitFallsOnThePrimaryFirst) {
    configure(connections, 50);
    EXPECT_EQ(planned_changes(servers[1], servers), "new value of max_connections");
    EXPECT_EQ(due_changes(servers[1], servers), "");
    EXPECT_EQ(run(), " lower:db1 db2 db3");
    EXPECT_EQ(failure_of(require_configured_limits), "");
}

TEST_F(RollingPlan, OneLimitRisesWhileAnotherFalls) {
    configure(connections, 50);
    configure(senders, 20);
    EXPECT_EQ(run(), " db2 db3 lower:db1 db2 db3");
    EXPECT_EQ(failure_of(require_configured_limits), "");
}

TEST_F(RollingPlan, NewSoftwareComesBeforeALowerLimit) {
    configure(connections, 50);
    for (RollingServer &server : servers)
        server.outdated = "pg_ha.so replaced since its start";
    EXPECT_EQ(run(), " db2 db3 switch:db1 lower:db2 db1 db3");
}

TEST_F(RollingPlan, ForcedServersRestartOnce) { EXPECT_EQ(run({"db1", "db2", "db3"}), " db2 db3 switch:db1"); }

TEST_F(RollingPlan, ALimitDoesNotRiseOnOnePossiblePrimaryAlone) {
    servers[2].limits.configured[connections] = 200;
    EXPECT_EQ(failure_of(refuse_unequal_limits), "the restart would make the limits unequal: max_connections is "
                                                 "configured as 100 on db1, 100 on db2, 200 on db3");
    servers[2].may_lead = false;
    EXPECT_EQ(failure_of(refuse_unequal_limits), "") << "a read replica may have more";
}

TEST_F(RollingPlan, ALimitThatIsLowerOnOneServerAloneIsReported) {
    for (RollingServer &server : servers) {
        server.limits.configured[connections] = 50;
        EXPECT_EQ(failure_of(refuse_unequal_limits), "") << "a software update may go ahead";
        EXPECT_EQ(run(), "");
        EXPECT_TRUE(failure_of(require_configured_limits)
                        .starts_with(server.name + " keeps max_connections = 100 instead of 50: max_connections is"));
        server.limits.configured[connections] = 100;
    }
}

TEST_F(RollingPlan, AStandbyKeepsItsLimitUntilItHasReplayedTheLowerOne) {
    configure(connections, 50);
    servers[2].delayed = true;
    EXPECT_EQ(run(), " lower:db1 db2");
    EXPECT_EQ(standby_behind_limits(servers), "");
    EXPECT_EQ(failure_of(require_configured_limits),
              "db3 keeps max_connections = 100 instead of 50: its replay is delayed");
    servers[2].delayed = false;
    EXPECT_EQ(standby_behind_limits(servers), "db3");
}

TEST_F(RollingPlan, InADegradedClusterOnlyTheBrokenStandbyRestarts) {
    const auto repaired = [this] { return repair_step(servers).value_or(Step{}).name; };
    servers[2].streams = false;
    servers[1].pending = {"shared_buffers"};
    EXPECT_EQ(repaired(), "");
    servers[1].has_low_limits = true;
    EXPECT_EQ(repaired(), "") << "commits depend on db2";
    servers[2].pending = {"shared_buffers"};
    EXPECT_EQ(repaired(), "db3");
    servers[2].streams = true;
    EXPECT_EQ(repaired(), "db2");
}

} // namespace

} // namespace pg_ha::cli
