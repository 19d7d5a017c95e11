// SPDX-License-Identifier: PostgreSQL
//
// Executes the postmaster again under its process ID, after a crash-restart cycle has ended all its children.
#pragma once

namespace pg_ha {

void reexec_install(); // from _PG_init

// Call it from an on_shmem_exit callback, with that callback's code. Returns only if the new postmaster would fail
// to read its configuration; the cycle then continues as usual.
void reexec_postmaster(int code);

} // namespace pg_ha
