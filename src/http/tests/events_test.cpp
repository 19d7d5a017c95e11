// SPDX-License-Identifier: PostgreSQL
#include "support.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include <random>

namespace pg_ha {

namespace {

const ServerEvent failover = {17, 1766075400123456, "new_primary", "london was \"silent\"\n", "standby", "standby", 3, 2,
                              0x1A000028, "london", "paris", 1940, "nothing: commits had waited for standbys"};

void expect_same(const ServerEvent &a, const ServerEvent &b) {
    EXPECT_EQ(event_line(a), event_line(b));
    EXPECT_EQ(a.at, b.at);
    EXPECT_EQ(a.lsn, b.lsn);
    EXPECT_EQ(a.length_ms, b.length_ms);
}

TEST(Events, ComeBackFromTheirLine) {
    const std::string line = event_line(failover);
    EXPECT_EQ(line.find('\n'), std::string::npos);
    expect_same(failover, parse_event(line).value());
    ServerEvent bare;
    bare.number = 1;
    bare.reason = "no UTF-8: \xff";
    expect_same(bare, parse_event(event_line(bare)).value());
}

// Chats read "text", programs the rest.
TEST(Events, AreMessagesForAWebhook) {
    nlohmann::json json = nlohmann::json::parse(event_message(failover, "paris-17-1766075400123456", "paris", "orders"));
    EXPECT_EQ(json["text"], "orders/paris: paris is the primary: london was \"silent\"\n");
    EXPECT_EQ(json["id"], "paris-17-1766075400123456");
    EXPECT_EQ(json["old_primary"], "london");
    ServerEvent elected;
    elected.reason = "elected";
    json = nlohmann::json::parse(event_message(elected, "1", "rome", ""));
    EXPECT_EQ(json["text"], "rome: elected");
    EXPECT_FALSE(json.contains("scope"));
}

TEST(Events, HaveOneOfFewCauses) {
    const auto cause = [](LossCause loss) { return std::string(failover_causes[failover_cause(loss)]); };
    EXPECT_EQ(cause(LossCause::switchover), "handover");
    EXPECT_EQ(cause(LossCause::clean_stop), "ended");
    EXPECT_EQ(cause(LossCause::resigned), "ended");
    EXPECT_EQ(cause(LossCause::crash), "ended");
    EXPECT_EQ(cause(LossCause::timeout), "silent");
}

TEST(Events, KeepTheirCauseInTheFile) {
    ServerEvent with_cause;
    with_cause.cause = LossCause::clean_stop;
    const std::string line = event_line(with_cause);
    EXPECT_EQ(nlohmann::json::parse(line)["cause_code"], "clean_stop");
    EXPECT_EQ(parse_event(line)->cause, LossCause::clean_stop);
    EXPECT_FALSE(nlohmann::json::parse(event_line(ServerEvent{})).contains("cause_code"));
    EXPECT_EQ(parse_loss_cause("of_a_later_release"), LossCause::unknown);
}

TEST(Events, ThatMatterAreToldByOneMember) {
    const auto matters = [](const char *code, const char *role) {
        ServerEvent event;
        event.code = code;
        event.to_role = role;
        return matters_to_people(event);
    };
    EXPECT_TRUE(matters("new_primary", "primary"));
    EXPECT_FALSE(matters("new_primary", "standby"));
    EXPECT_TRUE(matters("problem", "standby"));
    EXPECT_TRUE(matters("stream_lost", "standby"));
    EXPECT_TRUE(matters("stream_returned", "standby"));
    EXPECT_FALSE(matters("stream_hangs", "standby")) << "it is made anew";
    EXPECT_FALSE(matters("configuration", "primary"));
}

TEST(Events, OfAnEarlierVersionSayNothingOfTheRisk) {
    nlohmann::json json = nlohmann::json::parse(event_line(failover));
    json.erase("at_risk");
    ServerEvent before = failover;
    before.at_risk.clear();
    expect_same(before, parse_event(json.dump()).value());
}

TEST(Events, OfALaterVersionAreReadAsFarAsTheyAreKnown) {
    nlohmann::json json = nlohmann::json::parse(event_line(failover));
    json["cost"] = {{"rows", 7}};
    expect_same(failover, parse_event(json.dump()).value());
    json.erase("code");
    EXPECT_FALSE(parse_event(json.dump()));
    EXPECT_FALSE(parse_event("[]"));
    EXPECT_FALSE(parse_event(R"({"number": "seven"})"));
}

// A damaged file, a stranger's request: refused, or read as something that can be said again.
TEST(Events, DamagedLinesDoNoHarm) {
    std::mt19937 random(1);
    int accepted = 0;
    const std::string whole = event_line(failover);
    for (int i = 0; i < 20000; ++i) {
        std::string line = whole;
        for (std::size_t changes = 1 + random() % 3; changes > 0; --changes)
            line[random() % line.size()] = static_cast<char>(random() % 256);
        if (const std::optional<ServerEvent> event = parse_event(line)) {
            ++accepted;
            ASSERT_TRUE(parse_event(event_line(*event))) << line;
        }
    }
    EXPECT_GT(accepted, 0);
}

TEST(Events, DamagedRequestsAreAnswered) {
    std::mt19937 random(2);
    const std::string targets[] = {"/replica?lag=10MB&tag_rack=a%201", "/metrics", "/health?replication_state=streaming", "/events"};
    FixedSource source(standby_view());
    std::map<unsigned, int> statuses;
    for (int i = 0; i < 2000; ++i) {
        std::string target = targets[random() % std::size(targets)];
        for (std::size_t changes = random() % 4; changes > 0; --changes)
            target.insert(random() % (target.size() + 1), 1, static_cast<char>(random() % 256));
        ++statuses[answer(HttpMethod::get, target, source).status];
    }
    for (const auto &[status, count] : statuses)
        EXPECT_TRUE(status == 200 || status == 400 || status == 404 || status == 503) << status << ", " << count << " times";
    EXPECT_GT(statuses[400], 0);
}

} // namespace

} // namespace pg_ha
