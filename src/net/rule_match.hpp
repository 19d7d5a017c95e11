// SPDX-License-Identifier: PostgreSQL
//
// Decides which line of pg_hba.conf gets the connections that another line describes. It resolves no name, so a group,
// a pattern or a host name only "may" match. It must never call a line hidden that can still match.
#pragma once

#include "hba_line.hpp"

#include <cstddef>
#include <optional>

namespace pg_ha {

struct RuleMatch {
    std::size_t index;

    // False if the rule may get only some of the connections.
    bool is_total;
};

// The rules before `added` that treat its connections differently. For a line that rejects, these include partial
// matches, except for the narrower exceptions to a line that rejects all roles.
std::vector<RuleMatch> rules_hiding(const HbaRules &rules, const HbaRule &added);

// The rule of `first` that would treat connections of own[index] differently, if `first` went above `own`.
std::optional<RuleMatch> rule_preempting(const HbaRules &first, const HbaRules &own, std::size_t index);

// The rule that still admits, or still rejects, the connections of a removed line. Total if its method is the same.
std::optional<RuleMatch> rule_replacing(const HbaRules &rules, const HbaRule &removed);

} // namespace pg_ha
