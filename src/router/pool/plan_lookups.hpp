// SPDX-License-Identifier: PostgreSQL
//
// Decides which unnamed statements get a lookup on one backend; see routing/plan_lookup.hpp. A miss costs about as much
// as a hit saves, so only a repeated statement gets one, and its lookups pause while they miss. A wrong decision costs
// only time.
#pragma once

#include "router/protocol/wire.hpp"

#include <unordered_map>

namespace pg_ha::router {

class PlanLookups {
public:
    static constexpr std::size_t statements_max = 2048;
    static constexpr int first_misses_max = 4;
    static constexpr int paused_parses = 400;

    // Appends a client's messages, with a lookup before some of them. The last message may be incomplete.
    void append(std::string_view messages, std::string &to_server);

    void take(const routing::LookupResult &result);

private:
    struct Record {
        int misses_left = first_misses_max;
        int pause = 0;
    };

    bool is_worth_lookup(std::uint64_t hash);
    void append_lookup(std::string_view parse, std::string &to_server);

    std::unordered_map<std::uint64_t, Record> records_;
};

} // namespace pg_ha::router
