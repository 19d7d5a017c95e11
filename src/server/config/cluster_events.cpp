// SPDX-License-Identifier: PostgreSQL
#include "cluster_events.hpp"

#include "peers.hpp"
#include "shared/compat.hpp"
#include "shared/events.hpp"
#include "shared/guc.hpp"
#include "sql_values.hpp"

extern "C" {
#include "funcapi.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(ha_cluster_event_log);
}

namespace pg_ha::config {

namespace {

constexpr int events_timeout_s = 5;

void put_events(FunctionCallInfo fcinfo, const Answer &answer) {
    if (answer.error) {
        emit(WARNING, "the events of member " + in_quotes(answer.member.name) + " are missing: " + answer.error->what(),
             "", "Read ha_events on that member, or run \"pg_hactl events\" on its host.");
        return;
    }
    for (const std::string &event : unpack(answer.text)) {
        std::vector<Nullable> row;
        row.emplace_back(answer.member.name);
        for (const std::string &field : unpack(event))
            row.push_back(field.empty() ? Nullable{} : Nullable(field));
        put_row(fcinfo, row);
    }
}

} // namespace

// The columns of ha_events, in their input format. An empty one is null.
std::string answer_events() {
    std::vector<EventRow> events(ha_events_max);
    guarded([&events] { events.resize(read_events(events.data(), ha_events_max)); });
    Fields rows;
    for (const EventRow &event : events) {
        const char *at = nullptr;
        const char *lsn = "";
        guarded([&] {
            at = timestamptz_to_str(event.at); // ISO, whatever DateStyle is
            if (event.lsn != 0)
                lsn = psprintf("%X/%X", static_cast<uint32>(event.lsn >> 32), static_cast<uint32>(event.lsn));
        });
        rows.push_back(
            pack({std::to_string(event.number), at, event.from_role, event.to_role, std::to_string(event.term),
                  event.timeline != 0 ? std::to_string(event.timeline) : "", lsn, event.reason, event.code,
                  event.old_primary, event.new_primary,
                  event.length_ms >= 0 ? std::to_string(event.length_ms) + " ms" : "", event.at_risk, event.cause}));
    }
    return pack(rows);
}

} // namespace pg_ha::config

Datum ha_cluster_event_log(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    pg_ha::require_library();
    InitMaterializedSRF(fcinfo, 0);
    raise_on_failure([fcinfo] {
        std::vector<pg_ha::MemberRow> others;
        for (const pg_ha::MemberRow &member : data_members()) {
            if (member.self)
                put_events(fcinfo, {member, answer_events()});
            else if (is_alive(member))
                others.push_back(member);
            else
                put_events(fcinfo, {member, "", Refusal("it sends no heartbeats", "", "")});
        }
        for (const Answer &answer : ask_members(others, "events", "", events_timeout_s))
            put_events(fcinfo, answer);
    });
    return static_cast<Datum>(0);
}
