// SPDX-License-Identifier: PostgreSQL
//
// WAL records that change no data, for facts that PostgreSQL does not log.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlogreader.h"
}

#include <string_view>

namespace pg_ha {

// Returns the end of the record. The note does not count as the transaction's WAL, so no commit waits because of it.
XLogRecPtr write_note(std::string_view content);

// PostgreSQL logs only locks in ACCESS EXCLUSIVE mode, but a transaction replay must know of each lock that would have
// waited for a writer. Only a utility statement takes one. After this call, the commit writes a note for each.
void expect_table_locks();

// Returns the table of such a note in the session's database, or InvalidOid.
Oid table_of_lock_note(XLogReaderState *reader);

// For hooks.cpp.
void note_table_locks(XactEvent event);

} // namespace pg_ha
