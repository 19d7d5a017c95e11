// SPDX-License-Identifier: PostgreSQL
//
// Applies member/two_phase_files.hpp to each recovery of this server, whether or not it is a member.
#pragma once

namespace pg_ha {

// In the postmaster, before each recovery.
void two_phase_before_recovery();

} // namespace pg_ha
