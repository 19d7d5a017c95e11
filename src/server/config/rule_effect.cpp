// SPDX-License-Identifier: PostgreSQL
#include "rule_effect.hpp"

#include "blocks.hpp"
#include "member_files.hpp"
#include "net/hba_file.hpp"
#include "net/rule_match.hpp"
#include "os/strings.hpp"
#include "server.hpp"

extern "C" {
#include "utils/guc.h"
}

#include <algorithm>
#include <format>

namespace pg_ha::config {

namespace {

HbaRules rules_with_block(const std::string &rules) {
    return parse_hba_file(with_block(read_config_file(HbaFileName), rules, Place::top, HbaFileName), HbaFileName);
}

// The message omits the line's options, which can contain a password.
void report_other_line(const HbaRules &rules, RuleMatch match, const char *effect, const char *hint) {
    const HbaRule &rule = rules[match.index];
    const std::string message =
        std::format(R"(the line "{} {} {} {}{}" of pg_hba.conf {} {})", rule.type, os::join(rule.databases, ","),
                    os::join(rule.users, ","), rule.address.empty() ? "" : rule.address + " ", rule.method,
                    match.is_total ? "matches" : "may match", effect);
    if (match.is_total)
        throw Refusal(message, "Nothing has been changed.", hint, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
    emit(WARNING, message, "", hint);
}

} // namespace

void check_added_rule(const std::string &rules, const std::string &line) {
    const HbaRules all = rules_with_block(rules);
    if (const std::optional<HbaRule> added = parse_hba_rule(line))
        for (const RuleMatch match : rules_hiding(all, *added))
            if (match.is_total || !std::ranges::contains(added->users, "all"))
                report_other_line(
                    all, match, "before the new line",
                    "The first matching line counts. Add the argument first => true, or remove that line.");
}

void check_dropped_rule(const std::string &rules, const std::string &line) {
    const HbaRules all = rules_with_block(rules);
    if (const std::optional<HbaRule> dropped = parse_hba_rule(line))
        if (const std::optional<RuleMatch> match = rule_replacing(all, *dropped); match && match->is_total)
            report_other_line(all, *match, "the same clients",
                              "Remove that line too; a member's own line goes first, in each member's file. To drop "
                              "only a redundant line, use ha_config_replace().");
}

} // namespace pg_ha::config
