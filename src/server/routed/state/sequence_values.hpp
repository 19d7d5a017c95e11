// SPDX-License-Identifier: PostgreSQL
//
// The values of currval() and lastval() move with a session. A value that cannot move must raise PostgreSQL's error at
// its next use, and never be an older one. A router learns only the values that the session's roles may read.
#pragma once

#include "routed/internals/backend_internals.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

// Returns null unless the backend has used the sequence.
SequenceEntry *find_sequence_entry(Oid sequence);

// Returns the SequenceEntry of each sequence whose value the current transaction has drawn or read.
List *sequences_of_transaction();

// Inside a transaction block, so that a session is pinned before its transaction ends.
void note_unlogged_sequences();

bool has_unreported_sequence_values();

// Needs a transaction. Before a commit mark, the reports become part of the mark.
void report_sequence_values();

// A rollback does not undo nextval().
void note_abort_for_sequences();
void report_sequences_of_aborted(bool idle);

// Takes the session's list of routing::SequenceValue. Few transactions read them, so restore_sequence_values() must
// precede currval(), lastval() and setval().
void replace_sequence_values(std::string_view values);
void restore_sequence_values();

// After DISCARD SEQUENCES or DISCARD ALL.
void note_sequences_discarded();

} // namespace pg_ha
