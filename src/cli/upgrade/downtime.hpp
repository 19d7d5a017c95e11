// SPDX-License-Identifier: PostgreSQL
//
// Derives the expected downtime from what the primary's trial has measured. No duration here may be a constant.
#pragma once

#include <functional>
#include <vector>

namespace pg_ha::cli {

// How many databases this host converts at once.
unsigned upgrade_jobs();

double seconds_of(const std::function<void()> &work);

// In seconds.
struct TrialTimes {
    double initdb = 0;  // it stands for the analysis and the freezing of the new catalogs
    double restart = 0; // a start and a stop of the new server
    double check = 0;   // pg_upgrade --check
    double roles = 0;   // their dump and restore
    double packing = 0; // of the trial's catalogs, and its empty file for each table and index

    // For each database. The trial takes one at a time, so that it leaves locks and processors to the clients.
    std::vector<double> dumps{}, restores{}, statistics{};

    [[nodiscard]] double expected_downtime(unsigned jobs) const;
};

} // namespace pg_ha::cli
