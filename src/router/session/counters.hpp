// SPDX-License-Identifier: PostgreSQL
//
// What has happened since the router started, for /metrics.
#pragma once

#include "replay_totals.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace pg_ha::router {

struct Counters {
    using ByLabel = std::map<std::string, std::uint64_t>;
    ReplayTotals replay_totals;
    std::uint64_t sessions_moved = 0;
    std::uint64_t unnamed_statements = 0;
    std::uint64_t plans_reused = 0;
    ByLabel sessions_ended{{"client_lost_lock", 0}, {"commit_lost", 0},     {"no_server", 0},
                           {"not_repeatable", 0},   {"outcome_unknown", 0}, {"queue_timeout", 0},
                           {"resume_failed", 0},    {"transaction_lost", 0}};
    ByLabel lost_transactions{{"rolled_back", 0}, {"unknown", 0}};
    ByLabel interrupted_requests{{"committed", 0}, {"failed", 0}, {"repeated", 0}, {"replayed", 0}};
    ByLabel split_transactions{{"answered", 0}, {"behind", 0},  {"declined", 0},
                               {"failed", 0},   {"skipped", 0}, {"unavailable", 0}};
    ByLabel replays{{"different_answer", 0}, {"kept_keys", 0}, {"succeeded", 0}};
    ByLabel unprotected_transactions{{"out_of_memory", 0}, {"too_large", 0}};
    ByLabel refused_logins{{"28000", 0}, {"28P01", 0}}; // by SQLSTATE
    ByLabel refused{{"invalid_input", 0}, {"login_timeout", 0}, {"no_server", 0},
                    {"out_of_memory", 0}, {"queue_timeout", 0}, {"too_many_clients", 0}};
};

} // namespace pg_ha::router
