// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor finds in the facts of servers: nothing on healthy ones, and what is wrong with its member and cure.
#include "cli/doctor/checkup.hpp"

#include <gtest/gtest.h>

using namespace pg_ha::cli;

namespace {

ServerFacts healthy(const std::string &name) {
    ServerFacts facts;
    facts.name = name;
    facts.settings = {{"archive_mode", "off"}, {"data_checksums", "on"}, {"max_connections", "100"}};
    return facts;
}

} // namespace

TEST(Checkup, FindsNothingOnHealthyServers) {
    Report report;
    check_servers({healthy("db1"), healthy("db2")}, report);
    EXPECT_TRUE(report.findings().empty()) << report.for_people();
}

TEST(Checkup, NamesTheMemberAndTheCure) {
    ServerFacts idle = healthy("db1"), small = healthy("db2");
    idle.idle_slots = "old_standby";
    small.settings["max_connections"] = "50";
    Report report;
    check_servers({idle, small}, report);
    ASSERT_EQ(report.findings().size(), 2u) << report.for_people();
    EXPECT_EQ(report.findings()[0].where, "db1");
    EXPECT_NE(report.findings()[0].cure.find("pg_drop_replication_slot"), std::string::npos);
    EXPECT_EQ(report.findings()[1].where, "db2");
    EXPECT_NE(report.findings()[1].cure.find("config set max_connections=100"), std::string::npos);
}

TEST(Checkup, ReportsAnArchiverOnceWhetherItIsStuckOrFails) {
    ServerFacts server = healthy("db1");
    CheckProblem &problem = server.health.emplace_back();
    problem.check = "archive_failure_seconds";
    problem.text = "the archiver has finished no file";
    for (const char *failed_file : {"", "000000010000000000000002"}) {
        server.archive_failure = failed_file;
        Report report;
        check_servers({server}, report);
        EXPECT_EQ(report.findings().size(), 1u) << report.for_people();
    }
}

TEST(Checkup, ReportsASubscriberThatDoesNotWaitForTheQuorum) {
    ServerFacts server = healthy("db1");
    server.settings["shared_preload_libraries"] = "pg_ha, $libdir/pglogical";
    for (const char *origins : {"", "pgl_shop_provider_orders"}) {
        server.other_origins = origins;
        Report report;
        check_servers({server}, report);
        EXPECT_EQ(report.findings().empty(), server.other_origins.empty());
        EXPECT_NE(report.for_people().find("pglogical"), std::string::npos);
    }
}

TEST(Checkup, SeesThatThereWasNoRoomForAWorker) {
    ServerFacts full = healthy("db1");
    full.settings["max_worker_processes"] = "8";
    full.lacks_manager = true;
    Report report;
    check_servers({full}, report);
    ASSERT_EQ(report.findings().size(), 1u) << report.for_people();
    EXPECT_NE(report.findings()[0].cure.find("config set max_worker_processes=16"), std::string::npos);
}

TEST(Checkup, ComparesWhatTheNextPrimaryNeeds) {
    const std::string app = "host  all  app  10.0.0.0 255.0.0.0  scram-sha-256";
    ServerFacts primary = healthy("db1"), standby = healthy("db2"), reader = healthy("db3");
    primary.primary = true;
    primary.settings["shared_preload_libraries"] = "timescaledb, pg_ha";
    standby.settings["shared_preload_libraries"] = "pg_ha,timescaledb";
    primary.clients = {app, "host  all  web  samenet  md5"};
    standby.clients = {"host  all  web  samenet  md5", "host  all  reports  samenet  md5", app};
    reader.clients.emplace(); // its libraries cannot be seen
    reader.settings["pg_ha.voter"] = "off";
    Report one_more;
    check_servers({standby, primary, reader}, one_more);
    EXPECT_EQ(one_more.findings().size(), 1u) << one_more.for_people();
    primary.clients = standby.clients;
    Report fine;
    check_servers({standby, primary, reader}, fine);
    EXPECT_TRUE(fine.findings().empty()) << fine.for_people();
    standby.settings["shared_preload_libraries"] = "pg_ha";
    standby.clients->erase(app);
    standby.settings["recovery_target_time"] = "2026-01-31";
    Report report;
    check_servers({standby, primary, reader}, report);
    ASSERT_EQ(report.findings().size(), 3u) << report.for_people();
    EXPECT_NE(report.findings()[0].text.find("recovery_target_time"), std::string::npos);
    EXPECT_NE(report.findings()[1].cure.find("config set shared_preload_libraries=pg_ha,timescaledb;"), std::string::npos);
    EXPECT_NE(report.findings()[2].text.find(app), std::string::npos);
}

TEST(Checkup, KnowsALibraryInEverySpelling) {
    ServerFacts first = healthy("db1"), second = healthy("db2");
    first.settings["shared_preload_libraries"] = "$libdir/pg_ha, \"$libdir/x.so\"";
    second.settings["shared_preload_libraries"] = "pg_ha";
    Report report;
    check_servers({first, second}, report);
    ASSERT_EQ(report.findings().size(), 1u) << report.for_people();
    EXPECT_EQ(report.findings()[0].cure,
              "Install its package there. Run: pg_hactl config set shared_preload_libraries='pg_ha,$libdir/x.so'; then pg_hactl restart --rolling.");
}

TEST(Checkup, GivesValuesWithTheirUnits) {
    for (const auto &[value, unit, shown] : {std::array{"4096", "kB", "4MB"}, {"16384", "8kB", "128MB"}, {"3", "8kB", "24kB"}, {"90000", "ms", "90s"}, // 1.5 minutes
                                             {"1440", "min", "1d"},
                                             {"-1", "ms", "-1"},
                                             {"0", "s", "0"},
                                             {"0.5", "ms", "0.5ms"},
                                             {"100", "", "100"}})
        EXPECT_EQ(with_unit(value, unit), shown);
}

TEST(Checkup, TellsARejectLineFromOneThatAdmits) {
    ServerFacts primary = healthy("db1"), standby = healthy("db2");
    primary.primary = true;
    primary.clients = {"host  all  intern  all  reject"};
    standby.clients.emplace();
    Report report;
    check_servers({primary, standby}, report);
    ASSERT_EQ(report.findings().size(), 1u) << report.for_people();
    EXPECT_TRUE(report.findings()[0].cure.starts_with("These clients might be let in"));
}

TEST(Checkup, DoesNotAdviseToUndoALoweredLimit) {
    ServerFacts lowered = healthy("db1"), waiting = healthy("db2");
    waiting.settings["max_connections"] = "120";
    waiting.pending = "max_connections";
    Report report;
    check_servers({lowered, waiting}, report);
    EXPECT_NE(report.for_people().find("Finish the change"), std::string::npos);
    EXPECT_EQ(report.for_people().find("= 120"), std::string::npos);
}

TEST(Checkup, ReportsEachProblemOfHaHealthOnce) {
    ServerFacts first = healthy("db1"), second = healthy("db2");
    first.health = {{"config_drift", "drift", ""}, {"defects", "defect", ""}};
    second.health = {{"config_drift", "drift", ""}, {"missing_workers", "no slot", ""}, {"of_a_later_release", "new", ""}};
    second.lacks_manager = true;
    Report report;
    check_servers({first, second}, report);
    std::string found;
    for (const Finding &finding : report.findings())
        found += finding.about + "/" + finding.where + "/" + finding.text + " ";
    EXPECT_EQ(found, "settings//drift workers/db2/no slot health/db2/new ");
}

TEST(Checkup, ACheckThatFailsIsAFinding) {
    Report report;
    report.attempt("disk", [] { throw std::runtime_error("no access"); });
    EXPECT_NE(report.for_people().find("could not be checked: no access"), std::string::npos);
}

TEST(Checkup, NamesTheZoneWhoseLossCostsTheMajority) {
    const auto found = [](const std::vector<PlacedMember> &members) {
        Report report;
        check_zones(members, report);
        std::string all;
        for (const Finding &finding : report.findings())
            all += finding.where + finding.text + "\n";
        return all;
    };
    EXPECT_EQ(found({{"db1", "", true}, {"db2", "", true}, {"db3", "", true}}), "") << "nobody has zones";
    EXPECT_EQ(found({{"db1", "a", true}, {"db2", "b", true}, {"w", "c", true, false}}), "");
    EXPECT_EQ(found({{"db1", "a", true}, {"db2", "a", true}, {"db3", "b", true}}),
              "if zone a is lost, no majority is left: 2 of 3 voters are there\n");
    EXPECT_NE(found({{"db1", "a", true}, {"db2", "b", true}, {"db3", "", true}}).find("db3it has no zone"), std::string::npos);
    EXPECT_NE(found({{"db1", "a", true}, {"db2", "b", false}, {"w", "b", true, false}}).find("all servers that vote are in one zone"), std::string::npos);
}
