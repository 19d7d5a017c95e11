// SPDX-License-Identifier: PostgreSQL
//
// The primary's timeline history, as a walreceiver uses it before it streams.
//
// The local file of the same number is no substitute: a manual promotion may have written it, under a number that
// the next elected primary uses too. No object here has a destructor.
#include "upstream_history.hpp"

#include "core/planted.hpp"
#include "driver/timeline_history.hpp"
#include "shared/entry.hpp"
#include "shared/timeline_files.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
}

#include <cstring>

namespace pg_ha {

namespace {

// The end of each earlier timeline, oldest first.
List *parse_history(const char *history) {
    List *ends = NIL;
    char *rest = nullptr;
    for (char *line = strtok_r(pstrdup(history), "\n", &rest); line; line = strtok_r(nullptr, "\n", &rest)) {
        const std::optional<HistoryLine> read = parse_history_line(line);
        if (!read)
            continue;
        auto *entry = static_cast<TimeLineHistoryEntry *>(palloc0(sizeof(TimeLineHistoryEntry)));
        entry->tli = raw(read->timeline);
        entry->end = raw(read->end);
        ends = lappend(ends, entry);
    }
    return ends;
}

bool has_timeline(const List *history, TimeLineID timeline) {
    for (int i = 0; i < list_length(history); i++)
        if (static_cast<const TimeLineHistoryEntry *>(list_nth(history, i))->tli == timeline)
            return true;
    return false;
}

// Returns the timeline of a primary that died when this server had its history but none of its WAL, or 0.
// Recovery never leaves a target for a timeline that does not descend from it, so the server has to restart.
TimeLineID abandoned_target(TimeLineID own, TimeLineID primary_timeline, const char *history) {
    const TimeLineID target = findNewestTimeLine(own);
    if (target == own || target >= primary_timeline || has_timeline(parse_history(history), target))
        return 0;
    return list_length(readTimeLineHistory(target)) > 1 ? target : 0; // recovery does not choose an empty placeholder
}

// As the walreceiver does with a history file that it has fetched.
void set_archive_status(TimeLineID timeline) {
    char name[MAXFNAMELEN];
    TLHistoryFileName(name, timeline);
    if (XLogArchiveMode == ARCHIVE_MODE_ALWAYS)
        XLogArchiveNotify(name);
    else
        XLogArchiveForceDone(name);
}

} // namespace

const char *fetch_upstream_history(WalReceiverConn *conn, TimeLineID primary_timeline) {
    if (primary_timeline <= 1)
        return "";
    char *name = nullptr;
    char *content = nullptr;
    int length = 0;
    walrcv_readtimelinehistoryfile(conn, primary_timeline, &name, &content, &length);
    return pnstrdup(content, static_cast<Size>(length));
}

// Recovery would end the server over a history file that does not contain its WAL, so this runs before one is written.
void refuse_if_diverged(TimeLineID primary_timeline, const char *history) {
    if (planted(Bug::diverged_streams))
        return;
    // No primary is elected on a timeline above its term.
    const uint32 term = shared->gate.term();
    if (term != 0 && primary_timeline > term)
        ereport(FATAL,
                (errmsg("pg_ha: the primary of term %u is on timeline %u", term, primary_timeline),
                 errdetail("It was promoted manually, or was elected again and this server does not know yet.")));
    const WalPosition replayed = replay_position();
    const WalPosition own = XLogRecPtrIsInvalid(replayed.lsn) ? wal_state().readable : replayed;
    List *theirs = parse_history(history);
    List *ours = readTimeLineHistory(own.timeline); // newest first, its head is the timeline itself
    const int before = list_length(ours) - 1;
    bool shared_history = list_length(theirs) >= before;
    for (int i = 0; i < before && shared_history; i++) {
        const auto *mine = static_cast<const TimeLineHistoryEntry *>(list_nth(ours, before - i));
        const auto *other = static_cast<const TimeLineHistoryEntry *>(list_nth(theirs, i));
        shared_history = mine->tli == other->tli && mine->end == other->end;
    }
    const TimeLineHistoryEntry *left = nullptr; // where the primary left our timeline; null: it is on it
    if (shared_history && list_length(theirs) > before)
        left = static_cast<const TimeLineHistoryEntry *>(list_nth(theirs, before));
    if (!shared_history || (left ? left->tli : primary_timeline) != own.timeline) {
        if (primary_timeline == term) // that was elected; another server may have been met in its place
            pg_atomic_write_u32(&shared->foreign_timeline, own.timeline);
        ereport(FATAL, (errmsg("pg_ha: timeline %u of this server is not part of the primary's history", own.timeline),
                        errdetail("The primary is on timeline %u.", primary_timeline),
                        errhint("A member rewinds or re-clones itself. If not, see its reason in ha_members.")));
    }
    if (left && own.lsn > left->end)
        ereport(FATAL, (errmsg("pg_ha: this server has WAL that the primary does not have"),
                        errdetail("WAL ends here at %X/%X on timeline %u; the primary left that timeline at %X/%X.",
                                  static_cast<uint32>(own.lsn >> 32), static_cast<uint32>(own.lsn), own.timeline,
                                  static_cast<uint32>(left->end >> 32), static_cast<uint32>(left->end)),
                        errhint("A member rewinds or re-clones itself. If not, see its reason in ha_members.")));
}

// PostgreSQL would fetch the files one by one, oldest first. If that is interrupted, recovery takes the last one for
// its target, although a term without a primary has no timeline. It never gives up a target.
void install_upstream_history(TimeLineID primary_timeline, const char *history) {
    const TimeLineID own = wal_state().readable.timeline;
    TimeLineID oldest_missing = own + 1;
    while (oldest_missing <= primary_timeline && existsTimeLineHistory(oldest_missing))
        oldest_missing++;
    if (oldest_missing > primary_timeline)
        return;
    const TimeLineID abandoned = abandoned_target(own, primary_timeline, history);
    if (!existsTimeLineHistory(primary_timeline))
        writeTimeLineHistoryFile(primary_timeline, pstrdup(history), static_cast<int>(strlen(history)));
    if (abandoned != 0) // after the write: the restart has to find the new target
        pg_atomic_write_u32(&shared->abandoned_target, abandoned);
    const Failure failure = run_cpp(complete_histories);
    if (failure.failed)
        ereport(ERROR, (errmsg("pg_ha: %s", failure.text)));
    for (TimeLineID timeline = oldest_missing; timeline <= primary_timeline; timeline++)
        set_archive_status(timeline);
}

} // namespace pg_ha
