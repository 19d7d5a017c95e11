// SPDX-License-Identifier: PostgreSQL
//
// WAL records that change no data, for facts that PostgreSQL does not log.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogreader.h"
#include "storage/lockdefs.h"
}

#include <string_view>

namespace pg_ha {

// Returns the end of the record. The note does not count as the transaction's WAL, so no commit waits because of it.
XLogRecPtr write_note(std::string_view content);

// Before LOCK TABLE. PostgreSQL logs only ACCESS EXCLUSIVE, but a transaction replay must know of each lock that would
// have waited for a writer.
void note_table_lock(LOCKMODE mode);

// True for such a note of the session's database.
bool is_note_of_table_lock(XLogReaderState *reader);

} // namespace pg_ha
