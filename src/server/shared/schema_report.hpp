// SPDX-License-Identifier: PostgreSQL
//
// The result of a member's newest trial of its requirements (probes/requirements.hpp), as plain data.
#pragma once

#include "driver/outside.hpp"
#include "readiness_report.hpp"

namespace pg_ha {

struct SchemaFailure {
    SchemaResult result;
    ReadinessFinding finding;
};

struct SchemaReport {
    std::uint64_t started_ns; // BOOTTIME
    std::size_t pass_count, failure_count;
    bool is_cut_short;                      // some requirement is neither passed nor failed
    std::array<std::uint32_t, 8192> passed; // sorted keys
    std::array<SchemaFailure, schema_results_max / 2> failures;
};

} // namespace pg_ha
