// SPDX-License-Identifier: PostgreSQL
//
// The steps of a rejoin, each of which may be cut off and done again.
#pragma once

#include "driver/rejoin_journal.hpp"

namespace pg_ha::rejoin {

// pg_rewind's one big query takes longer to compile than to run.  It lifts the other timeouts itself, but not the one
// that would end its session while it reads the local WAL.
inline constexpr const char *pg_rewind_options = "-c jit=off -c idle_session_timeout=0 -c role=none";

enum class Outcome { done,
                     given_up };

// Goes on where the journal stands.  Returns when PostgreSQL may open the data directory: rewound, or as
// it was.  Throws what only a person, or time, can help with; the directory must not be opened then.
Outcome carry_out(const std::string &state_directory);

} // namespace pg_ha::rejoin
