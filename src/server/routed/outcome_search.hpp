// SPDX-License-Identifier: PostgreSQL
//
// Finds what became of a connection's unanswered requests, from the marks of commit_marks.hpp. It must never report
// "not committed" unless it has read all WAL in which a mark could be, and has understood every mark in it.
#pragma once

#include "routing/commit_mark.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlogreader.h"
}

namespace pg_ha {

// On the primary, after the connection's backend has exited and all WAL has been flushed. Needs a transaction.
// Raises an error if the WAL has been removed.
routing::Outcome search_outcome(const routing::Resume &resume);

// Returns where this server's history leaves the timeline of `start`, or 0 if it does not have that timeline.
XLogRecPtr end_in_history(const routing::Position &start, const routing::Position &now);

// Visits each record from the page of `from` to `end`. Raises an error if the WAL has been removed.
void read_wal(XLogRecPtr from, XLogRecPtr end, void (*visit)(XLogReaderState *reader, void *context), void *context);

routing::MarkReading read_mark(XLogReaderState *reader, routing::CommitMark *mark);
routing::Verdict verdict_on_transaction(const routing::CommitMark &mark);

} // namespace pg_ha
