// SPDX-License-Identifier: PostgreSQL
//
// The rule for starved hosts, the resource metrics, and the documents /samples and /events.
#include "http/metrics.hpp"
#include "http/resources.hpp"
#include "support.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace pg_ha {
namespace {

ResourceReport report_of(std::initializer_list<std::pair<Resource, double>> values) {
    ResourceReport report;
    for (const auto &[resource, value] : values)
        report.set(resource, value);
    return report;
}

nlohmann::json json_at(const std::string &target, HttpSource &source) {
    return nlohmann::json::parse(answer(HttpMethod::get, target, source).whole_body());
}

TEST(Resources, WhenAHostIsStarved) {
    using enum Resource;
    constexpr double gb = 1 << 30;
    EXPECT_EQ(starved_of({}), "");
    EXPECT_EQ(starved_of(report_of({{cpu_used, 1}, {cpu_pressure, 0.49}, {disk_busy, 1}, {io_pressure, 0}})), "")
        << "busy, but no process waits";
    EXPECT_EQ(starved_of(report_of({{cpu_pressure, 0.5}, {io_pressure, 0.5}})), "cpu,io");
    EXPECT_EQ(starved_of(report_of({{cpu_used, 0.95}, {disk_busy, 0.94}})), "cpu") << "without pressure information";
    EXPECT_EQ(starved_of(report_of({{memory_size, 100 * gb}, {memory_available, 4 * gb}})), "memory");
    EXPECT_EQ(starved_of(report_of({{memory_size, 100 * gb}, {memory_available, 6 * gb}})), "");
    EXPECT_EQ(starved_of(report_of({{memory_pressure, 0.1}})), "memory");
    const auto full = report_of({{data_disk_size, gb}, {data_disk_free, gb}, {wal_disk_size, gb}, {wal_disk_free, 0}});
    EXPECT_EQ(starved_of(full), "disk_space");
}

TEST(Resources, TheEventOfAFailover) {
    const ResourceReport busy = report_of({{Resource::cpu_used, 1}, {Resource::cpu_pressure, 0.8}}).older_by_ms(2500);
    EXPECT_STREQ(host_verdict("db1", busy).code, "host_starved");
    EXPECT_EQ(host_verdict("db1", busy).text, "the host of db1 was starved (cpu) 2 s ago: CPU 100%, CPU pressure 80%");
    EXPECT_STREQ(host_verdict("db1", report_of({{Resource::cpu_used, 0.1}})).code, "host_not_starved");
    EXPECT_STREQ(host_verdict("db1", {}).code, "host_unknown");
}

TEST(Resources, MetricsLeaveOutWhatIsUnknownOrOld) {
    HttpView view = standby_view();
    view.members[0].resources = report_of({{Resource::cpu_used, 0.97}, {Resource::pending_restart, 1}});
    view.members[2].resources = view.members[0].resources.older_by_ms(60000);
    const std::string text = metrics_text(view);
    const auto has = [&text](const std::string &name, const std::string &rest) {
        return text.find("pg_ha_member_" + name + "{scope=\"c1\",name=\"paris\",member=" + rest) != std::string::npos;
    };
    EXPECT_TRUE(has("cpu_used_ratio", "\"london\"} 0.97\n"));
    EXPECT_TRUE(has("starved", "\"london\",resource=\"cpu\"} 1\n"));
    EXPECT_FALSE(has("starved", "\"london\",resource=\"io\""));
    EXPECT_FALSE(has("memory_bytes", "\"london\""));
    EXPECT_FALSE(has("cpu_used_ratio", "\"rome\""));

    FixedSource source(view);
    const nlohmann::json members = json_at("/pg_ha", source)["members"];
    EXPECT_EQ(members[0]["resources"]["pending_restart"], true);
    EXPECT_EQ(members[0]["resources"]["memory_bytes"], nullptr);
    EXPECT_EQ(members[1]["resources"], nullptr);
    EXPECT_EQ(members[2]["resources"]["current"], false);
}

TEST(Samples, TheServerKeepsOneHour) {
    const auto ring = std::make_unique<SampleRing>();
    FixedSource source(standby_view());
    EXPECT_TRUE(json_at("/samples", source)["samples"].empty()) << "there is no ring";
    source.samples = ring.get();
    const ResourceReport report = report_of({{Resource::cpu_used, 0.25}});
    const auto record = [&](int from, int to) {
        for (int number = from; number <= to; ++number)
            ring->append(std::int64_t{number} * sample_interval_s,
                         {{"a\"b", 76e6, NAN, NAN, NAN, report}, {"old", 0, 0, 0, 0, report.older_by_ms(60000)}});
    };
    record(1, 3);
    const HttpReply early = answer(HttpMethod::get, "/samples", source);
    record(4, 1000);

    const nlohmann::json all = json_at("/samples", source);
    ASSERT_EQ(all["samples"].size(), 900U);
    EXPECT_EQ(all["samples"][0]["number"], 101);
    EXPECT_EQ(all["samples"][899]["time"], 4000);
    const auto value = [&all](const char *name, const char *series) {
        const auto column = std::find(all["series"].begin(), all["series"].end(), series) - all["series"].begin();
        return all["samples"][0]["members"].at(name).at(static_cast<std::size_t>(column));
    };
    EXPECT_EQ(value("a\"b", "receive_lag_bytes"), 76e6);
    EXPECT_EQ(value("a\"b", "cpu_used_ratio"), 0.25);
    EXPECT_EQ(value("a\"b", "replay_lag_bytes"), nullptr);
    EXPECT_EQ(value("old", "cpu_used_ratio"), nullptr);

    EXPECT_EQ(json_at("/samples?since=998", source)["samples"].size(), 2U);
    EXPECT_EQ(json_at("/samples?since=5000", source)["newest"], 1000);
    EXPECT_EQ(nlohmann::json::parse(early.whole_body())["samples"].size(), 3U) << "a slow reader keeps its text";
}

TEST(Events, SinceANumber) {
    FixedSource source(standby_view());
    EXPECT_EQ(json_at("/events", source)[0]["number"], 7);
    EXPECT_EQ(json_at("/events?since=6", source).size(), 1U);
    EXPECT_EQ(json_at("/events?since=7", source), nlohmann::json::array());
    for (const std::string bad : {"-1", "x", "1x", "99999999999999999999"})
        EXPECT_EQ(answer(HttpMethod::get, "/events?since=" + bad, source).status, 400U) << bad;
}

} // namespace
} // namespace pg_ha
