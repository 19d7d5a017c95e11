// SPDX-License-Identifier: PostgreSQL
//
// What a member's resource report means: whether its host is starved. Views, metrics, the page and the event of a
// failover all use this one rule.
#pragma once

#include "core/resources.hpp"

#include <optional>
#include <string>

namespace pg_ha {

// An older report is left out of metrics and charts. Members measure every 2 s.
inline constexpr std::uint32_t report_age_max_s = 15;

inline bool is_current(const ResourceReport &report) { return !report.empty() && report.age_s <= report_age_max_s; }

struct Shortage {
    const char *resource; // cpu, memory, io or disk_space

    // Empty if the report lacks the values to decide.
    std::optional<bool> starved;
};

std::array<Shortage, 4> shortages(const ResourceReport &report);

// The resources that the host is starved of, separated by commas. Empty if there is none.
std::string starved_of(const ResourceReport &report);

// From 0 to 1, or NAN.
double memory_used_ratio(const ResourceReport &report);
double disk_used_ratio(const ResourceReport &report); // of the fuller file system

struct HostVerdict {
    const char *code; // of the event
    std::string text;
};

// What the last report of a replaced primary says about its host.
HostVerdict host_verdict(const std::string &member, const ResourceReport &report);

} // namespace pg_ha
