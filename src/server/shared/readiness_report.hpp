// SPDX-License-Identifier: PostgreSQL
//
// The result of the newest readiness check, as plain data for shared memory.
#pragma once

#include <array>
#include <cstdint>

namespace pg_ha {

// One hash for each entry of the client profile. 0 means that the entry is not compared.
using ClientProfile = std::array<std::uint16_t, 48>;

struct ReadinessFinding {
    std::uint8_t defect; // a Defect
    char detail[161];
};

struct ReadinessReport {
    std::uint64_t taken_ns; // BOOTTIME
    std::uint32_t round;    // counts the checks; 0: there was none

    // One bit for each Defect: those that this check has found, and those that pg_ha.ignored_checks names.
    std::uint64_t suspected, ignored;

    // The defects that the previous check had found too.
    int count;
    std::array<ReadinessFinding, 8> findings;

    // The IDs of the members that refuse this member's login, or 0.
    std::array<std::uint64_t, 2> refused_by;

    ClientProfile profile;

    // Checksums of the files that have last passed a trial start, and of the login rules that the server has loaded.
    std::uint32_t startable_files, loaded_rules;
};

} // namespace pg_ha
