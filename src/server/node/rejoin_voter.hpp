// SPDX-License-Identifier: PostgreSQL
//
// The process that votes for this member while pg_ha_rejoin replaces its data. See rejoin_voter.cpp.
#pragma once

namespace pg_ha {

// The main function of a child that the postmaster has just forked. The postmaster ends it with SIGKILL.
[[noreturn]] void rejoin_voter_main();

} // namespace pg_ha
