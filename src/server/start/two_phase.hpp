// SPDX-License-Identifier: PostgreSQL
//
// Applies member/two_phase_files.hpp to each recovery of this server, whether or not it is a member.
#pragma once

namespace pg_ha {

// In the postmaster, before each recovery.
void two_phase_before_recovery();

// In the startup process, before the first record. The postmaster cannot read a checkpoint that is only in the archive.
void two_phase_at_start_of_replay();

} // namespace pg_ha
