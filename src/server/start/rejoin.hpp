// SPDX-License-Identifier: PostgreSQL
//
// Rejoin, the server's side.  The node worker writes a request and ends itself as if it had crashed; in
// the cycle that follows, with no child left and before recovery begins, the postmaster runs the helper
// pg_ha_rejoin.  A start does the same for a rejoin that was cut off.  The journal is
// driver/rejoin_journal.hpp, the steps are src/rejoin.
#pragma once

#include "core/event.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// -- postmaster
// From _PG_init: locks the directory; may take its time, start this program anew, or end it.
// A child of the postmaster runs `voter` during each rejoin.
using RejoinVoter = void (*)();
void rejoin_at_start(RejoinVoter voter);
void rejoin_register_callback(); // from shmem_startup_hook, in every cycle
void rejoin_require_finished();  // before recovery: FATAL if the data directory must not be opened

bool only_asks_for_a_setting();                           // `postgres -C setting` loads the library too, and must change nothing
size_t read_command(char *command, size_t size);          // this postmaster's arguments, each with a zero; returns their size
[[noreturn]] void start_anew(char *command, size_t size); // executes them under this process ID

// -- node worker; all throw
// How long to wait before the next re-clone, if the primary has removed the WAL that the last copy needs.
Duration rejoin_pause_after_stale_copy();
// Was this server rewound, and has not told so yet?
bool rejoin_was_done();
// ... by a re-clone that it had requested itself?
bool rejoin_was_clone();
// ... to a later timeline than any that it had WAL of?  Then it has confirmed nothing of that one yet.
bool rejoin_was_to_later_timeline();
// What became of the last one, once; empty: nothing to tell.
std::string rejoin_take_report();

} // namespace pg_ha
