// SPDX-License-Identifier: PostgreSQL
#include "rule_match.hpp"

#include "addresses.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

using NameList = std::vector<std::string>;

bool lists(const NameList &names, const std::string &name) { return std::ranges::count(names, name) > 0; }

// Among databases, "all" does not include replication.
bool includes_name(const NameList &names, const std::string &name, bool is_database) {
    return lists(names, name) || (lists(names, "all") && !(is_database && name == "replication"));
}

bool includes_names(const NameList &outer, const NameList &inner, bool is_database) {
    return std::ranges::all_of(inner, [&](const std::string &name) { return includes_name(outer, name, is_database); });
}

bool may_share_name(const NameList &one, const NameList &other, bool is_database) {
    const auto reaches = [is_database](const NameList &from, const NameList &to) {
        return std::ranges::any_of(from, [&](const std::string &name) {
            return includes_name(to, name, is_database) || name.find_first_of("+/@") == 0 ||
                   (is_database && lists({"sameuser", "samerole", "samegroup"}, name));
        });
    };
    return reaches(one, other) || reaches(other, one);
}

bool includes_address(const std::string &outer, const std::string &inner) {
    return outer == inner || outer == "all" || network_contains(outer, inner);
}

bool includes_rule(const HbaRule &outer, const HbaRule &inner) {
    return (outer.type == inner.type || (outer.type == "host" && inner.type != "local")) &&
           includes_names(outer.databases, inner.databases, true) && includes_names(outer.users, inner.users, false) &&
           includes_address(outer.address, inner.address);
}

bool may_overlap(const HbaRule &one, const HbaRule &other) {
    const auto negates = [](const HbaRule &a, const HbaRule &b) { return a.type == "hostno" + b.type.substr(4); };
    return (one.type == "local") == (other.type == "local") && !negates(one, other) && !negates(other, one) &&
           may_share_name(one.databases, other.databases, true) && may_share_name(one.users, other.users, false) &&
           (!is_network(one.address) || !is_network(other.address) || network_contains(one.address, other.address) ||
            network_contains(other.address, one.address));
}

bool rejects(const HbaRule &rule) { return rule.method == "reject"; }

// PostgreSQL shows some options in another form than the file has, so they only choose among equal rules.
HbaRules::const_iterator find_rule(const HbaRules &rules, const HbaRule &line) {
    const auto is_same = [&line](const HbaRule &rule) {
        return rule.method == line.method && includes_rule(rule, line) && includes_rule(line, rule);
    };
    const auto exact = std::ranges::find_if(rules, [&](const HbaRule &rule) {
        return is_same(rule) && std::ranges::is_permutation(rule.options, line.options);
    });
    return exact != rules.end() ? exact : std::ranges::find_if(rules, is_same);
}

} // namespace

std::vector<RuleMatch> rules_hiding(const HbaRules &rules, const HbaRule &added) {
    const auto own = find_rule(rules, added);
    if (own == rules.end())
        return {};
    std::vector<RuleMatch> partial;
    for (std::size_t index = 0;; index++) { // it ends at the rule itself
        const HbaRule &rule = rules[index];
        const bool differs = rule.method != own->method || rule.options != own->options;
        if (includes_rule(rule, *own))
            return differs ? std::vector{RuleMatch{index, true}} : partial;
        const bool is_exception = lists(own->users, "all") && includes_rule(*own, rule);
        if (differs && rejects(*own) && may_overlap(rule, *own) && !is_exception)
            partial.push_back({index, false});
    }
}

std::optional<RuleMatch> rule_preempting(const HbaRules &first, const HbaRules &own, std::size_t index) {
    const HbaRule &line = own[index];
    const auto is_decided_earlier = [&](const HbaRule &rule) {
        return std::any_of(own.data(), &line, [&rule](const HbaRule &above) { return includes_rule(above, rule); });
    };
    // The method cert implies the option clientcert.
    const auto differs = [&line](const HbaRule &rule) {
        const auto is_new_demand = [&line](const std::string &option) {
            return (option.starts_with("map=") || (option.starts_with("clientcert=") && line.method != "cert")) &&
                   !lists(line.options, option);
        };
        return rule.method != line.method || !includes_names(rule.options, line.options, false) ||
               std::ranges::any_of(rule.options, is_new_demand);
    };
    if (is_decided_earlier(line))
        return std::nullopt;
    std::optional<RuleMatch> partial;
    for (std::size_t at = 0; at < first.size(); at++) {
        const HbaRule &rule = first[at];
        // Exceptions to a line that both lists have are the cluster's wish.
        if (includes_rule(rule, line))
            return differs(rule) ? RuleMatch{at, true} : includes_rule(line, rule) ? std::nullopt : partial;
        if (!partial && differs(rule) && may_overlap(rule, line) && !is_decided_earlier(rule))
            partial = {at, false};
    }
    return partial;
}

std::optional<RuleMatch> rule_replacing(const HbaRules &rules, const HbaRule &removed) {
    std::optional<RuleMatch> partial;
    for (std::size_t index = 0; index < rules.size(); index++) {
        const HbaRule &rule = rules[index];
        const bool is_alike = rejects(rule) == rejects(removed);
        if (includes_rule(rule, removed))
            return is_alike ? RuleMatch{index, rule.method == removed.method} : partial;
        if (!partial && is_alike && may_overlap(rule, removed))
            partial = {index, false};
    }
    return partial;
}

} // namespace pg_ha
