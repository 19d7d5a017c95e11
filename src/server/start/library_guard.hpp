// SPDX-License-Identifier: PostgreSQL
//
// Keeps a primary's data directory from opening for writes without the library.
//
// A running primary cannot have standby.signal: pg_basebackup would copy it, and tools would take the server for a
// standby. It has an empty directory in pg_replslot instead, which backups and pg_rewind leave out. PostgreSQL reads
// pg_replslot only at a start, and fails on a slot without a state file. A node worker that sees its server end
// exchanges the directory for a provisional standby.signal, with which the server opens read-only.
//
// The library removes both before recovery, so they never affect a server that loads it.
#pragma once

namespace pg_ha {

// In the node worker, from the promotion on. It does not wait for a flush.
void keep_library_guard(bool has_other_members);

// In the node worker, when the server ends.
void exchange_library_guard();

bool has_provisional_standby_signal();

// Before recovery, once the start gate has decided.
void lift_library_guard();

// For pg_upgrade and single-user mode, which need a server that is no standby. The guard returns at the exit.
void suspend_library_guard();

} // namespace pg_ha
