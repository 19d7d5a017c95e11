// SPDX-License-Identifier: PostgreSQL
//
// Parses a line of pg_hba.conf without a server.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace pg_ha {

// A line of pg_hba.conf.
struct HbaRule {
    std::string type; // host, hostssl, ...
    std::vector<std::string> databases;
    std::vector<std::string> users;
    std::string address; // in CIDR notation, a host name or a keyword
    std::string method;
    std::vector<std::string> options; // name=value
    std::string place{};              // "line 3 of pg_hba.conf", if a server has reported the rule
};
using HbaRules = std::vector<HbaRule>;

// A comma-separated list.
using HbaField = std::vector<std::string>;
std::vector<HbaField> hba_fields(const std::string &line);

// Absent if the line is not a rule. A rule for the Unix socket has an empty address.
std::optional<HbaRule> parse_hba_rule(const std::string &line);

// 10.0.0.0 and 255.255.0.0 give 10.0.0.0/16.
std::string in_cidr_notation(const std::string &address, const std::string &mask);

} // namespace pg_ha
