// SPDX-License-Identifier: PostgreSQL
//
// A restore looks in the archive for the newest timeline by counting history files, and stops at the first number that
// has none: it ends there, without an error and without everything since.  Terms that nobody led have no history, nor
// have the numbers that a forced failover skips.  So the primary archives one for each: that of the timeline after the
// gap, since what came before is the same.
//
// The order is: the timeline itself, then downwards.  Whoever counts meanwhile finds no new number or all of them; in
// between he would take a timeline for the newest that has no WAL, and not find the way back from it.
//
// A primary may have died before it was through, even before the history of its own timeline was archived.  Its
// successor makes up for that.  That one timeline is complete says nothing of those before it, where primaries followed
// each other within seconds: so it goes back until several in a row are.  restore_command knows which are; where there is
// none, it goes back to one of which WAL was archived, since histories go first.
//
// The archive may have a number already, of a restored copy that archives there, or of a primary that died so early
// that nobody here knows of it.  Many an archive_command refuses a second copy, and PostgreSQL would try that for ever,
// before any WAL.  So a file that was refused twice, while another was taken in between, counts as archived.
#include "history_archiving.hpp"

#include "archive_question.hpp"
#include "shared/entry.hpp"
#include "shared/shmem.hpp"
#include "shared/timeline_files.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "pgstat.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long slow_poll_ms = 1000; // the archive is slow, or down
constexpr int complete_enough = 8;  // timelines in a row

enum class State { begin,
                   next,
                   asked,
                   offered,
                   withdrawn };

struct Gap {
    TimeLineID primary = 0; // this server's own timeline: what is done for an older one is void
    TimeLineID after = 0;   // the timeline after the gap; 0: all is archived
    TimeLineID first = 0;   // the lowest number of the gap
    TimeLineID number = 0;  // under way
    State state = State::begin;
    bool can_ask = false;  // restore_command knows
    bool missing = false;  // something was, in this gap
    int complete = 0;      // timelines in a row of which nothing was
    bool refused = false;  // this number, once
    TimestampTz since = 0; // offered or withdrawn
    bool told = false;     // that its own history is not taken

    std::pair<TimeLineID, XLogRecPtr> archived; // WAL up to there, when this server began to lead
} gap;

void status_file(char (&path)[MAXPGPATH], TimeLineID timeline, const char *suffix) {
    char name[MAXFNAMELEN];
    TLHistoryFileName(name, timeline);
    StatusFilePath(path, name, suffix);
}

bool has_status(TimeLineID timeline, const char *suffix) {
    char path[MAXPGPATH];
    status_file(path, timeline, suffix);
    return access(path, F_OK) == 0;
}

void drop_status(TimeLineID timeline, const char *suffix) {
    char path[MAXPGPATH];
    status_file(path, timeline, suffix);
    (void)unlink(path);
}

// Every server that has written tells up to where the archive has all WAL (archive.cpp).  What this one archives from now on
// says nothing of the histories before its own.
void note_archived_wal() {
    static Snapshot seen;
    if (!read_snapshot(&seen))
        return;
    for (int i = 0; i < seen.member_count; i++)
        gap.archived = std::max(gap.archived, {seen.members[i].archived_timeline, seen.members[i].archived_lsn});
}

bool has_archived_wal(TimeLineID timeline, XLogRecPtr begin) { return gap.archived.first >= timeline && gap.archived.second > begin; }

void begin_gap_before(TimeLineID timeline) {
    const bool own = timeline == gap.primary;         // its history PostgreSQL archives
    List *history = readTimeLineHistory(gap.primary); // newest first
    gap.after = 0;
    for (int i = 1; i < list_length(history) && gap.after == 0; i++) {
        const auto *child = static_cast<const TimeLineHistoryEntry *>(list_nth(history, i - 1));
        const auto *parent = static_cast<const TimeLineHistoryEntry *>(list_nth(history, i));
        if (child->tli != timeline || (!own && !gap.can_ask && has_archived_wal(timeline, child->begin)))
            continue;
        gap.after = timeline;
        gap.first = parent->tli + 1;
    }
    list_free_deep(history);
    gap.number = own ? timeline - 1 : timeline;
    gap.missing = false;
    gap.state = State::next;
}

void next_number() {
    gap.number--;
    gap.refused = false;
    gap.state = State::next;
}

long offer() {
    const Failure failure = run_cpp([] { fill_placeholder(gap.number, gap.after); });
    if (failure.failed) {
        ereport(LOG,
                (errmsg("pg_ha: the history of timeline %u cannot be archived yet: %s", gap.number, failure.text)));
        return idle_ms;
    }
    char name[MAXFNAMELEN];
    TLHistoryFileName(name, gap.number);
    drop_status(gap.number, ".done"); // of a copy that came from another server
    XLogArchiveNotify(name);
    gap.missing = true;
    gap.state = State::offered;
    gap.since = GetCurrentTimestamp();
    return archive_poll_ms;
}

long finish_gap() {
    gap.complete = gap.missing ? 0 : gap.complete + 1;
    if (gap.complete < complete_enough)
        begin_gap_before(gap.first - 1);
    else
        gap.after = 0;
    return 0;
}

long look_at_number() {
    if (gap.number < gap.first)
        return finish_gap();
    if (gap.can_ask) {
        if (archive_ask(gap.number))
            gap.state = State::asked;
        return archive_poll_ms;
    }
    if (gap.after != gap.primary || !has_status(gap.number, ".done"))
        return offer();
    next_number();
    return 0;
}

long look_at_answer() {
    const ArchiveAnswer answer = archive_answer();
    if (answer == ArchiveAnswer::pending)
        return archive_poll_ms;
    if (answer == ArchiveAnswer::no)
        return offer();
    next_number();
    return 0;
}

// Where this server's own history is found, restore_command and archive_command are about the same archive.
long begin() {
    if (!archive_can_be_asked()) {
        begin_gap_before(gap.primary);
        return 0;
    }
    if (!gap.can_ask) {
        gap.can_ask = archive_ask(gap.primary);
        return archive_poll_ms;
    }
    const ArchiveAnswer answer = archive_answer();
    if (answer == ArchiveAnswer::pending)
        return archive_poll_ms;
    gap.can_ask = answer == ArchiveAnswer::yes;
    begin_gap_before(gap.primary);
    return 0;
}

const PgStat_ArchiverStats *archiver() {
    pgstat_clear_snapshot();
    return pgstat_fetch_stat_archiver();
}

bool failed_last(TimeLineID timeline, TimestampTz since) {
    char name[MAXFNAMELEN];
    TLHistoryFileName(name, timeline);
    return archiver()->last_failed_timestamp >= since && strcmp(archiver()->last_failed_wal, name) == 0;
}

// PostgreSQL tries it again and again, and archives no WAL meanwhile.
long wait_for_own_history() {
    if (gap.told || !failed_last(gap.primary, 0))
        return slow_poll_ms;
    gap.told = true;
    ereport(
        LOG,
        (errmsg("pg_ha: the history of timeline %u cannot be archived, and no WAL before it is", gap.primary),
         errhint(
             "If the archive works, it has another file of that name, from a restored copy that archives there. Stop "
             "that copy, run ha_switchover(), and make a new base backup.")));
    return slow_poll_ms;
}

long look_at_archiver() {
    if (has_status(gap.number, ".done")) {
        next_number();
        return 0;
    }
    if (gap.state == State::withdrawn)
        return archiver()->last_archived_timestamp > gap.since ? offer() : slow_poll_ms;
    if (!failed_last(gap.number, gap.since))
        return archive_poll_ms;
    drop_status(gap.number, ".ready");
    if (gap.refused) {
        ereport(LOG, (errmsg("pg_ha: the archive refuses the history of timeline %u, as if it had one already",
                             gap.number)));
        next_number();
        if (gap.after != gap.primary) // and then it most likely has the others
            gap.after = 0;
        return 0;
    }
    gap.refused = true;
    gap.state = State::withdrawn;
    gap.since = GetCurrentTimestamp();
    return slow_poll_ms;
}

} // namespace

// Of a server that is no member the numbers in between are none of ours: they are of earlier restores, perhaps.
long archive_histories() {
    if (pg_atomic_read_u32(&shared->armed) == 0 || RecoveryInProgress() || !XLogArchivingActive())
        return idle_ms;
    const TimeLineID primary = GetWALInsertionTimeLine();
    if (gap.primary !=
        primary) { // the first look since this server was promoted, which it never is twice in one process
        gap = {};
        gap.primary = gap.after = primary;
        note_archived_wal();
    }
    if (gap.after == 0)
        return idle_ms;
    if (gap.state == State::begin && has_status(primary, ".ready"))
        return wait_for_own_history();
    switch (gap.state) {
    case State::begin:
        return begin();
    case State::next:
        return look_at_number();
    case State::asked:
        return look_at_answer();
    case State::offered:
    case State::withdrawn:
        return look_at_archiver();
    }
    return idle_ms;
}

} // namespace pg_ha
