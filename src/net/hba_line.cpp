// SPDX-License-Identifier: PostgreSQL
#include "hba_line.hpp"

#include "addresses.hpp"

#include <bit>
#include <sstream>
#include <utility>

namespace pg_ha {

std::vector<HbaField> hba_fields(const std::string &line) {
    std::vector<HbaField> fields;
    bool in_quotes = false;
    bool in_word = false;
    bool list_continues = false;
    for (std::size_t at = 0; at < line.size() && (in_quotes || line[at] != '#'); at++) {
        const char c = line[at];
        if (!in_quotes && (c == ' ' || c == '\t' || c == ',')) {
            list_continues = list_continues || (c == ',' && in_word);
            in_word = false;
            continue;
        }
        if (!std::exchange(in_word, true)) {
            if (!std::exchange(list_continues, false))
                fields.emplace_back();
            fields.back().emplace_back();
        }
        if (c != '"' || (in_quotes && line[at + 1] == '"'))
            fields.back().back() += line[c == '"' ? at++ : at];
        else
            in_quotes = !in_quotes;
    }
    return fields;
}

std::string in_cidr_notation(const std::string &address, const std::string &mask) {
    const bool ipv6 = mask.find(':') != std::string::npos;
    std::istringstream groups(mask);
    int bits = 0;
    for (std::string group; std::getline(groups, group, ipv6 ? ':' : '.');)
        bits += std::popcount(std::strtoul(group.c_str(), nullptr, ipv6 ? 16 : 10));
    return address + "/" + std::to_string(bits);
}

std::optional<HbaRule> parse_hba_rule(const std::string &line) {
    std::vector<HbaField> fields = hba_fields(line);
    const bool is_local = fields.size() > 3 && fields[0][0] == "local";
    if (is_local)
        fields.insert(fields.begin() + 3, HbaField{""});
    if (fields.size() > 5 && is_network(fields[3][0] + "/0")) {
        fields[3][0] = in_cidr_notation(fields[3][0], fields[4][0]);
        fields.erase(fields.begin() + 4);
    }
    if (fields.size() < 5 || !(is_local || fields[0][0].starts_with("host")))
        return std::nullopt;
    HbaRule rule{fields[0][0], fields[1], fields[2], fields[3][0], fields[4][0], {}};
    for (std::size_t i = 5; i < fields.size(); i++)
        rule.options.insert(rule.options.end(), fields[i].begin(), fields[i].end());
    return rule;
}

} // namespace pg_ha
