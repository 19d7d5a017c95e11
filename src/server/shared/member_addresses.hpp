// SPDX-License-Identifier: PostgreSQL
//
// Whether a backup is being started at a member's address, where clients that list all hosts would write to it.
#pragma once

#include "core/configuration.hpp"

#include <string>

namespace pg_ha {

// In the data directory, so that every base backup contains it.
inline constexpr const char *members_file_name = "pg_ha.members";

// The content of that file: the PostgreSQL and pg_ha addresses of each data member.
std::string members_file_text(const Configuration &configuration);

// In rising order of danger.
enum class OtherMembers {
    none,    // this is not a member's address, or every other member's host refuses the connection
    unknown, // a member's host neither accepts nor refuses the connection
    running, // a member accepts the connection
};

struct MembersFound {
    OtherMembers state = OtherMembers::none;
    char address[300] = ""; // of the member that decided the state
};

// Blocks for name lookups, and for up to two seconds per address of another member.
MembersFound probe_other_members();

} // namespace pg_ha
