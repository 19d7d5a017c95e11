// SPDX-License-Identifier: PostgreSQL
//
// The members are the columns of ha_events; one without a value is left out.
#include "json.hpp"

#include "core/types.hpp"

#include <algorithm>
#include <ctime>
#include <iterator>
#include <string_view>

namespace pg_ha {

namespace {

constexpr std::int64_t second = 1000000;

std::int64_t parse_time(const std::string &text) {
    std::tm parts{};
    const char *rest = ::strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &parts);
    return rest == nullptr ? 0 : ::timegm(&parts) * second + (*rest == '.' ? std::strtol(rest + 1, nullptr, 10) % second : 0);
}

std::uint64_t parse_lsn(const std::string &text) {
    unsigned high = 0, low = 0;
    return std::sscanf(text.c_str(), "%X/%X", &high, &low) == 2 ? static_cast<std::uint64_t>(high) << 32 | low : 0;
}

} // namespace

std::string time_text(std::int64_t at, const char *format) {
    const std::time_t seconds = static_cast<std::time_t>(at / second);
    std::tm parts{};
    ::gmtime_r(&seconds, &parts);
    char date[40], text[60];
    std::strftime(date, sizeof(date), format, &parts);
    std::snprintf(text, sizeof(text), "%s.%06d+00:00", date, static_cast<int>(at % second));
    return text;
}

Json event_json(const ServerEvent &event) {
    Json json = {{"number", event.number},
                 {"at", time_text(event.at, "%Y-%m-%dT%H:%M:%S")},
                 {"code", event.code},
                 {"reason", event.reason},
                 {"from_role", event.from_role},
                 {"to_role", event.to_role},
                 {"term", event.term}};
    if (event.timeline != 0)
        json["timeline"] = event.timeline;
    if (event.lsn != 0)
        json["lsn"] = to_string(static_cast<Lsn>(event.lsn));
    if (!event.old_primary.empty())
        json["old_primary"] = event.old_primary;
    if (!event.new_primary.empty())
        json["new_primary"] = event.new_primary;
    if (event.length_ms >= 0)
        json["length_ms"] = event.length_ms;
    if (!event.at_risk.empty())
        json["at_risk"] = event.at_risk;
    if (event.cause != LossCause::unknown)
        json["cause_code"] = to_string(event.cause);
    return json;
}

std::size_t failover_cause(LossCause cause) {
    const std::string_view label = cause == LossCause::switchover ? "handover" : cause == LossCause::timeout ? "silent"
                                                                                                             : "ended";
    return static_cast<std::size_t>(std::ranges::find(failover_causes, label) - std::begin(failover_causes));
}

std::string event_line(const ServerEvent &event) { return json_text(event_json(event)); }

std::string event_message(const ServerEvent &event, const std::string &id, const std::string &node, const std::string &scope) {
    const std::string what = event.new_primary.empty() ? event.reason : event.new_primary + " is the primary: " + event.reason;
    Json json = {{"text", (scope.empty() ? "" : scope + "/") + node + ": " + what}, {"id", id}, {"node", node}};
    if (!scope.empty())
        json["scope"] = scope;
    json.update(event_json(event));
    return json_text(json);
}

bool matters_to_people(const ServerEvent &event) {
    constexpr std::string_view of_one[] = {"no_primary", "primary_heard", "fenced", "unfenced", "failover_forced", "cannot_follow",
                                           "stream_lost", "stream_returned", "problem", "problem_over", "unfit", "fit",
                                           "degraded", "healthy"};
    constexpr std::string_view of_all[] = {"new_primary", "member_lost", "member_returned", "commits_wait", "commits_go_on",
                                           "removal_waits", "member_removed"};
    const auto has = [&event](const auto &codes) { return std::find(std::begin(codes), std::end(codes), event.code) != std::end(codes); };
    return has(of_one) || (event.to_role == "primary" && has(of_all));
}

std::optional<ServerEvent> parse_event(const std::string &line) {
    try {
        const Json json = Json::parse(line);
        ServerEvent event;
        event.number = json.at("number");
        event.at = parse_time(json.at("at"));
        event.code = json.at("code");
        event.reason = json.at("reason");
        event.from_role = json.at("from_role");
        event.to_role = json.at("to_role");
        event.term = json.at("term");
        event.timeline = json.value("timeline", event.timeline);
        event.lsn = parse_lsn(json.value("lsn", ""));
        event.old_primary = json.value("old_primary", "");
        event.new_primary = json.value("new_primary", "");
        event.length_ms = json.value("length_ms", event.length_ms);
        event.at_risk = json.value("at_risk", "");
        event.cause = parse_loss_cause(json.value("cause_code", ""));
        return event;
    } catch (const Json::exception &) {
        return std::nullopt;
    }
}

} // namespace pg_ha
