// SPDX-License-Identifier: PostgreSQL
//
// Requests to other members: calls of ha_config_peer() over connections made with pg_ha.replication_conninfo.
#pragma once

#include "server.hpp"

#include <optional>

namespace pg_ha::config {

struct Answer {
    MemberRow member;
    std::string text{};

    // With the member's SQLSTATE if it has raised an error, and with 0 if it could not be asked.
    std::optional<Refusal> error{};
};

// Asks all at once. Gives up on a member after `timeout_s`, or when its heartbeats stop.
std::vector<Answer> ask_members(const std::vector<MemberRow> &members, const char *request, const std::string &payload,
                                int timeout_s);

// An option of pg_ha.replication_conninfo, or libpq's default for it.
std::string replication_option(const std::string &keyword);

} // namespace pg_ha::config
