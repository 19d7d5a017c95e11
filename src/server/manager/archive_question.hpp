// SPDX-License-Identifier: PostgreSQL
//
// Does the WAL archive have the history of a timeline?  restore_command knows, in a process of its own, since it may
// take long or hang.  One question at a time; manager worker only.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

inline constexpr long archive_poll_ms = 50; // look for the answer so often

bool archive_ask(TimeLineID timeline); // false: another question is open

// No: or the archive does not answer, which restore_command does not tell apart.
enum class ArchiveAnswer { pending,
                           yes,
                           no };
ArchiveAnswer archive_answer();

} // namespace pg_ha
