// SPDX-License-Identifier: PostgreSQL
#include "outcome_search.hpp"

#include "routed/link/link.hpp"
#include "routed/link/positions.hpp"
#include "routed/link/upgrade_notes.hpp"
#include "routing/decisions.hpp"
#include "session/outcome.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog_internal.h"
#include "access/xlogutils.h"
#include "catalog/pg_control.h"
}

namespace pg_ha {

namespace {

using routing::CommitMark;
using routing::MarkReading;

void log_unreadable_mark(XLogRecPtr lsn) {
    ereport(LOG, (errmsg("pg_ha: could not read the commit mark at %X/%X", static_cast<uint32>(lsn >> 32),
                         static_cast<uint32>(lsn)),
                  errdetail("The outcome of a request is unknown, so pg_ha_router closes its client's connection."),
                  errhint("If the former primary runs a later release of pg_ha, install that release here too.")));
}

[[noreturn]] void report_unreadable_wal(const char *reason) {
    ereport(ERROR,
            (errcode(ERRCODE_DATA_CORRUPTED), errmsg("could not read the WAL that has the outcome of a request: %s",
                                                     reason != nullptr ? reason : "no valid record was found")));
}

struct OutcomeSearch {
    routing::Resume resume;
    routing::Outcome outcome{};
};

void search_record(XLogReaderState *reader, void *context) {
    auto *search = static_cast<OutcomeSearch *>(context);
    CommitMark mark;
    const MarkReading reading = read_mark(reader, &mark);
    if (reading == MarkReading::unreadable && search->outcome.verdict != routing::Verdict::unknown) {
        log_unreadable_mark(reader->ReadRecPtr);
        search->outcome.verdict = routing::Verdict::unknown;
    }
    if (reading != MarkReading::read || !routing::is_mark_of_unanswered(mark, search->resume))
        return;
    Buffer copy = new_buffer();
    copy.append(mark.answer.messages.data(), mark.answer.messages.size());
    mark.answer.messages = copy.view();
    routing::apply_mark(mark, verdict_on_transaction(mark), search->outcome);
}

} // namespace

// See place_of() for why later timelines count.
XLogRecPtr end_in_history(const routing::Position &start, const routing::Position &now) {
    XLogRecPtr end = now.lsn;
    bool is_ancestor = false;
    for (const auto *entry : items_of<TimeLineHistoryEntry>(readTimeLineHistory(now.timeline))) {
        if (entry->tli >= start.timeline && entry->tli != now.timeline)
            end = Min(end, entry->end);
        is_ancestor = is_ancestor || (entry->tli == start.timeline && entry->begin == start.timeline_start);
    }
    return is_ancestor ? end : InvalidXLogRecPtr;
}

MarkReading read_mark(XLogReaderState *reader, CommitMark *mark) {
    if (XLogRecGetRmid(reader) != RM_XLOG_ID || (XLogRecGetInfo(reader) & ~XLR_INFO_MASK) != XLOG_NOOP)
        return MarkReading::no_mark;
    return routing::read_commit_mark({XLogRecGetData(reader), XLogRecGetDataLen(reader)}, *mark);
}

routing::Verdict verdict_on_transaction(const CommitMark &mark) {
    const char *status = mark.kind == CommitMark::Kind::commit ? transaction_status(mark.xid) : nullptr;
    if (status != nullptr && strcmp(status, "aborted") == 0)
        return routing::Verdict::not_committed;
    return status != nullptr && strcmp(status, "committed") == 0 ? routing::Verdict::committed
                                                                 : routing::Verdict::unknown;
}

void read_wal(XLogRecPtr from, XLogRecPtr end, void (*visit)(XLogReaderState *reader, void *context), void *context) {
    if (from >= end)
        return;
    XLogReaderRoutine routine = {read_local_xlog_page_no_wait, wal_segment_open, wal_segment_close};
    ReadLocalXLogPageNoWaitPrivate reader_state = {};
    XLogReaderState *reader = XLogReaderAllocate(wal_segment_size, nullptr, &routine, &reader_state);
    if (reader == nullptr)
        ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
    // Starting at a page keeps XLogFindNextRecord() from looking for a record after the last one. It must not be the
    // page before `from`, which is empty after a switch to a new segment.
    const XLogRecPtr page = from - from % XLOG_BLCKSZ;
    char *reason = nullptr;
    if (XLogRecPtrIsInvalid(find_next_record(reader, page, &reason)))
        report_unreadable_wal(reason);
    while (reader->EndRecPtr < end) {
        CHECK_FOR_INTERRUPTS();
        if (XLogReadRecord(reader, &reason) == nullptr) {
            if (reader_state.end_of_wal) // the flushed WAL ends inside another session's record
                break;
            report_unreadable_wal(reason);
        }
        visit(reader, context);
    }
    XLogReaderFree(reader);
}

routing::Outcome search_outcome(const routing::Resume &resume) {
    const routing::Position &from = resume.search_from;
    if (const auto verdict = verdict_before_upgrade(resume.previous, resume.first_unanswered))
        return {*verdict};
    const routing::Position now = current_position();
    if (from.timeline > now.timeline)
        ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                        errmsg("cannot resume a session yet: it comes from a later timeline")));
    if (from.timeline == 0 || from.lsn <= static_cast<XLogRecPtr>(wal_segment_size))
        return {routing::Verdict::unknown};
    OutcomeSearch search = {resume};
    read_wal(from.lsn, end_in_history(from, now), search_record, &search);
    return search.outcome;
}

} // namespace pg_ha
