// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl doctor: everything that is wrong with a member and its cluster, or will be at the next failover, each with its
// cure.  It looks from where the members do: at each of their ports, with their own role.
//
// Must never change anything, and never call well what it could not look at.
#pragma once

#include <string>

namespace pg_ha::cli {

struct DoctorOptions {
    std::string directory; // empty: Debian's cluster
    bool json = false;
};
int run_doctor(const DoctorOptions &options); // throws Failure

} // namespace pg_ha::cli
