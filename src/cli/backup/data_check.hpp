// SPDX-License-Identifier: PostgreSQL
//
// Checks the tables and indexes of a restored copy. It changes the copy's catalogs, so the copy is of no other use.
#pragma once

#include "recovery.hpp"

namespace pg_ha::cli {

struct CheckedData {
    std::size_t databases = 0;
    double seconds = 0;
};

// The server must be stopped. Throws Failure if it finds damage.
CheckedData check_data(PrivateServer &server, const Backup &backup, bool shows_progress);

// Two lines with the sizes and durations.
std::string describe_test(const Recovered &recovered, const CheckedData &checked);

} // namespace pg_ha::cli
