// SPDX-License-Identifier: PostgreSQL
//
// The rows of ha_routed_sessions for operators. Only the server decides whether a session can move.
#pragma once

#include "client/session.hpp"

#include <nlohmann/json_fwd.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct RoutedSession {
    std::uint64_t pid = 0; // 0: a client of a pool, which has no backend of its own
    std::string router_address{};
    std::string user{}, database{}, application{};
    bool in_transaction = false;
    bool can_move = true;
    bool survives_switchover = true;
    std::string reason_code{}, reason{}; // empty if it can move, and survives a switchover
};
using RoutedSessions = std::vector<RoutedSession>;

// All except the caller's own. Nothing if the role may not read the view.
std::optional<RoutedSessions> read_routed_sessions(Session &session, const std::string &schema);

// Lines for the dry run of a switchover. Empty if there is no session.
std::string format_routed_sessions(const RoutedSessions &sessions);

nlohmann::ordered_json unmovable_json(const RoutedSessions &sessions);

// The sessions whose open transaction holds advisory or table locks, also those that a switchover carries.
nlohmann::ordered_json lock_holders_json(const RoutedSessions &sessions);

} // namespace pg_ha::cli
