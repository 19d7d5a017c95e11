// SPDX-License-Identifier: PostgreSQL
//
// Executes the postmaster again under its process ID, after a crash-restart cycle or a shutdown.
#pragma once

namespace pg_ha {

void reexec_install(); // from _PG_init

// Call it from an on_shmem_exit callback, with that callback's code. Returns only if the new postmaster would fail
// to read its configuration; the cycle then continues as usual.
void reexec_postmaster(int code);

// In any process: true if the postmaster's command line would find this server's data directory again.
bool reexec_is_possible();

// Call it from an on_proc_exit callback, with all signals blocked. It calls `end_children`, if that is not null, once
// the logging collector is free to exit. Returns only if reexec_is_possible() is false.
void reexec_at_exit(void (*end_children)());

} // namespace pg_ha
