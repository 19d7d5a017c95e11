// SPDX-License-Identifier: PostgreSQL
//
// The rows of ha_fitness as text for operators.  The server's verdict is only presented here, never derived again.
#pragma once

#include "client/session.hpp"

#include <map>
#include <string>
#include <vector>

namespace pg_ha::cli {

// The verdicts of all members, as one server reports them.
struct Verdicts {
    // The columns of ha_fitness, `codes` (its reasons, separated by commas) and `failover_seconds`.
    Answer rows{{}, {}};

    // By member: its own `codes`, if the server is too old to name all of them.
    std::map<std::string, std::string> own_codes;

    std::string json = "null";

    // Why the server reports none.  Empty if it does.
    std::string unavailable;
};

Verdicts read_verdicts(Session &session, const std::string &schema);

struct DefectiveMember {
    std::string name;

    // The codes of its defects, most serious first.  Never empty.
    std::vector<std::string> codes;

    // Without a subject, such as: has paused replay (replay_paused)
    std::string text;
};
std::vector<DefectiveMember> defective_members(const Verdicts &verdicts);

// True for a defect that would do harm only at the next failover or start.
bool is_readiness_code(const std::string &code);

// False if the member has no verdict.
bool can_serve(const Verdicts &verdicts, const std::string &member);

// Such as "14 kB".  Empty if it is unknown.
std::string replay_lag_of(const Verdicts &verdicts, const std::string &member);

// Such as "0.8 s".  Empty if it is unknown, or if no failover is possible.
std::string expected_failover_time(const Verdicts &verdicts);

// What an operator should do about the defect with this code.
std::string hint_for_defect(const std::string &code);

} // namespace pg_ha::cli
