// SPDX-License-Identifier: PostgreSQL
//
// A cluster that another tool rules, as one of its standbys sees it: three servers report once per heartbeat, and each test
// is what happens to them.
#include "core/observer.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration lease = seconds(2), heartbeat = milliseconds(200);

class ObserverTest : public testing::Test {
protected:
    ObserverTest() {
        for (const char *name : {"london", "paris", "rome"})
            servers[name] = {1, false, {Timeline{1}, Lsn{1000}}};
        servers["london"].writable = true;
        run(seconds(1));
    }

    void run(Duration time) {
        for (const Instant end = now + time; now < end; now += heartbeat) {
            for (const auto &[name, server] : servers)
                observer.heard(name, server, now);
            observer.look(now);
        }
    }
    ObservedServer take_away(const std::string &name) { return servers.extract(name).mapped(); }
    void promote(const std::string &name) {
        servers[name].writable = true;
        servers[name].position.timeline = Timeline{2};
    }
    Incident only() {
        const std::vector<Incident> over = observer.take();
        EXPECT_EQ(over.size(), 1u);
        return over.empty() ? Incident{} : over.front();
    }

    Instant now = long_ago + hours(1);
    Observer observer{lease, heartbeat};
    std::map<std::string, ObservedServer> servers; // that report
};

TEST_F(ObserverTest, a_dead_primary_that_another_replaces) {
    take_away("london");
    servers["rome"].position.lsn = Lsn{1500};
    observer.gone("london", Loss::died, now);
    run(seconds(10));
    EXPECT_TRUE(observer.take().empty()) << "it is not over";
    promote("paris");
    run(seconds(1));
    const Incident incident = only();
    EXPECT_EQ(incident.loss, Loss::died);
    EXPECT_EQ(incident.primary, "london");
    EXPECT_EQ(incident.noticed, seconds(0));
    EXPECT_EQ(incident.elected, "rome") << "it has more WAL";
    EXPECT_EQ(incident.outage, milliseconds(100));
    EXPECT_EQ(incident.successor, "paris");
    EXPECT_EQ(incident.really, seconds(10));
}

TEST_F(ObserverTest, a_silent_primary_is_noticed_after_a_lease) {
    servers["london"].position.lsn = Lsn{1700};
    run(heartbeat);
    const Instant last = now - heartbeat;
    take_away("london");
    run(seconds(20));
    servers["rome"].position.lsn = Lsn{1600}; // it had been on its way
    promote("paris");
    run(heartbeat);
    const Incident incident = only();
    EXPECT_EQ(incident.loss, Loss::silent);
    EXPECT_EQ(incident.began, last);
    EXPECT_EQ(incident.noticed, lease);
    EXPECT_EQ(incident.outage, lease + milliseconds(100));
    EXPECT_EQ(incident.lacked, 700u);
    EXPECT_EQ(incident.really_lacked, 700u);
}

TEST_F(ObserverTest, a_planned_switchover_is_no_failure) {
    ObservedServer london = take_away("london");
    observer.gone("london", Loss::stopped, now);
    observer.gone("london", Loss::died, now); // its port is closed, too
    run(seconds(1));
    promote("rome");
    london.writable = false;
    london.life = 2;
    servers["london"] = london;
    run(seconds(5));
    const Incident incident = only();
    EXPECT_EQ(incident.loss, Loss::stopped);
    EXPECT_EQ(incident.successor, "rome");
    EXPECT_EQ(incident.really, seconds(1));
}

TEST_F(ObserverTest, last_words_may_come_late_or_never) {
    take_away("london");
    observer.gone("london", Loss::died, now);
    observer.gone("london", Loss::stopped, now);
    promote("rome");
    run(seconds(1));
    EXPECT_EQ(only().loss, Loss::stopped);
    servers["rome"].writable = false;
    run(heartbeat);
    promote("paris");
    servers["paris"].position.timeline = Timeline{3};
    run(seconds(1));
    EXPECT_EQ(only().loss, Loss::stopped);
}

TEST_F(ObserverTest, a_primary_that_is_restarted_in_place) {
    ObservedServer london = take_away("london");
    observer.gone("london", Loss::died, now);
    run(seconds(3));
    london.life = 2;
    servers["london"] = london;
    run(seconds(1));
    const Incident incident = only();
    EXPECT_EQ(incident.successor, "london");
    EXPECT_EQ(incident.really, seconds(3));
    EXPECT_EQ(incident.elected, "paris");
}

TEST_F(ObserverTest, a_server_that_only_lost_its_observer_was_there) {
    observer.gone("london", Loss::died, now);
    run(seconds(5));
    EXPECT_TRUE(observer.take().empty());
    EXPECT_FALSE(observer.unfinished(now));
}

TEST_F(ObserverTest, nobody_is_elected_without_a_majority) {
    take_away("london");
    take_away("rome");
    run(seconds(5));
    promote("paris");
    run(heartbeat);
    const Incident incident = only();
    EXPECT_EQ(incident.elected, "");
    EXPECT_EQ(incident.why, "1 of 3 servers were reachable, and 2 are needed for a majority");
    EXPECT_EQ(incident.successor, "paris");
}

TEST_F(ObserverTest, two_primaries_at_a_time) {
    const ObservedServer london = take_away("london"); // frozen
    run(seconds(5));
    promote("paris");
    run(seconds(1));
    EXPECT_EQ(only().successor, "paris");
    servers["london"] = london; // and thawed
    run(seconds(4));
    servers["london"].writable = false;
    run(heartbeat);
    const Incident incident = only();
    EXPECT_EQ(incident.loss, Loss::doubled);
    EXPECT_EQ(incident.primary, "london");
    EXPECT_EQ(incident.successor, "paris");
    EXPECT_EQ(incident.really, seconds(4));
}

TEST_F(ObserverTest, a_host_that_stood_still_blames_nobody) {
    now += hours(3);
    observer.look(now);
    run(seconds(5));
    EXPECT_TRUE(observer.take().empty());
    EXPECT_FALSE(observer.unfinished(now));
}

TEST_F(ObserverTest, an_observer_that_ends_tells_what_is_not_over) {
    EXPECT_FALSE(observer.unfinished(now));
    take_away("london");
    observer.gone("london", Loss::died, now);
    run(seconds(7));
    const std::optional<Incident> incident = observer.unfinished(now);
    ASSERT_TRUE(incident);
    EXPECT_EQ(incident->successor, "");
    EXPECT_EQ(incident->really, seconds(7));
}

// pg_auto_failover restarts every standby while it replaces a primary.
TEST_F(ObserverTest, the_next_observer_goes_on_with_what_is_not_over) {
    take_away("london");
    observer.gone("london", Loss::died, now);
    run(seconds(3));
    Observer next(lease, heartbeat);
    next.resume(*observer.unfinished(now));
    now += seconds(1);
    for (int i = 0; i < 2; i++) {
        for (const auto &[name, server] : servers)
            next.heard(name, server, now);
        next.look(now += seconds(1));
        promote("rome");
    }
    const std::vector<Incident> over = next.take();
    ASSERT_EQ(over.size(), 1u);
    EXPECT_EQ(over.front().primary, "london");
    EXPECT_EQ(over.front().elected, "paris");
    EXPECT_EQ(over.front().successor, "rome");
    EXPECT_EQ(over.front().really, seconds(5));
}

TEST_F(ObserverTest, a_server_that_was_taken_away_counts_for_a_day) {
    servers["oslo"] = servers["rome"];
    run(seconds(1));
    take_away("oslo");
    run(seconds(3));
    EXPECT_EQ(observer.summary(), "london (primary), oslo (not reachable), paris, rome");
    run(hours(25));
    EXPECT_EQ(observer.summary(), "london (primary), paris, rome");
}

} // namespace
} // namespace pg_ha
