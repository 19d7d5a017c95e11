// SPDX-License-Identifier: PostgreSQL
//
// Carries the planner's statistics to a version before 18, whose pg_upgrade drops them. Unlike ANALYZE, this reads no
// table, so its time does not depend on the data, and the shared files stay unchanged. ANALYZE follows later.
#pragma once

#include "upgrade_host.hpp"

namespace pg_ha::cli {

inline constexpr unsigned first_major_that_keeps_statistics = 18;

// Of one database, as JSON arrays.
struct PlannerStatistics {
    std::string database;
    std::vector<std::string> relations{}, columns{};
    std::string error{}; // of the export or the import, which the upgrade survives
};

// Sample values are carried only for built-in types and enums.
PlannerStatistics export_statistics(const LocalServer &server, const std::string &database);

// This is part of the downtime, so it works on several databases at once.
void import_statistics(const LocalServer &server, std::vector<PlannerStatistics> &databases);

// Runs ANALYZE, and returns a task for the operator for each table on which it fails.
std::vector<std::string> analyze_database(Session &session);

} // namespace pg_ha::cli
