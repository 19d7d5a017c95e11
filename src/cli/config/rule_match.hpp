// SPDX-License-Identifier: PostgreSQL
//
// Decides which line of pg_hba.conf gets the connections that another line describes. It resolves no name, so a group,
// a pattern or a host name only "may" match. It must never call a line hidden that can still match.
#pragma once

#include "cli/host/hba_rules.hpp"

#include <cstddef>
#include <optional>

namespace pg_ha::cli {

struct RuleMatch {
    std::size_t index;

    // False if the rule may get only some of the connections.
    bool is_total;
};

// The rule before `added` that treats its connections differently. For a line that rejects, this includes a partial
// match, unless that is a narrower exception.
std::optional<RuleMatch> rule_hiding(const HbaRules &rules, const HbaRule &added);

// The rule of `first` that would treat connections of own[index] differently, if `first` went above `own`.
std::optional<RuleMatch> rule_preempting(const HbaRules &first, const HbaRules &own, std::size_t index);

// The rule that still admits, or still rejects, the connections of a removed line. Total if its method is the same.
std::optional<RuleMatch> rule_replacing(const HbaRules &rules, const HbaRule &removed);

} // namespace pg_ha::cli
