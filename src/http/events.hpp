// SPDX-License-Identifier: PostgreSQL
//
// What has happened at a server, as one line of JSON: in its file, over HTTP and for a hook.
#pragma once

#include "core/primary_loss.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace pg_ha {

inline constexpr std::size_t events_max = 1000; // that a server shows

struct ServerEvent {
    std::uint64_t number = 0; // 1, 2, ... over all starts
    std::int64_t at = 0;      // microseconds since 1970
    std::string code;         // for programs
    std::string reason;       // for people
    std::string from_role, to_role;
    std::uint32_t term = 0, timeline = 0;
    std::uint64_t lsn = 0;
    // Of another primary only.
    std::string old_primary, new_primary;
    std::int64_t length_ms = -1; // how long there was none; -1: unknown
    std::string at_risk{};       // commits that may be lost, in words; empty: not known here

    // Of "primary_lost" and "new_primary".
    LossCause cause = LossCause::unknown;
};

// Why there is another primary, for those who count: the old one handed over, or was not heard; or its PostgreSQL stopped or died.
inline constexpr const char *failover_causes[] = {"handover", "silent", "ended"};
std::size_t failover_cause(LossCause cause); // of a new_primary; an index of these

std::string event_line(const ServerEvent &event); // without a newline
std::optional<ServerEvent> parse_event(const std::string &line);

// For pg_ha.webhook_url: the event, who tells it, and a text for chats.  scope: the cluster's name, or empty.
std::string event_message(const ServerEvent &event, const std::string &id, const std::string &node, const std::string &scope);
// Somebody may want to know or do something, and this server is the one to say it: of what all see, that is the primary.
bool matters_to_people(const ServerEvent &event);

} // namespace pg_ha
