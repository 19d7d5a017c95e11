// SPDX-License-Identifier: PostgreSQL
//
// A restore looks in the archive for the newest timeline by counting history files, and stops at the first number that
// has none: it ends there, without an error and without everything since.  Terms that nobody led have no history, nor
// have the numbers that a forced failover skips.  So the primary archives one for each: that of the timeline after the
// gap, since what came before is the same.
//
// The lowest missing number of a gap goes last.  Whoever counts meanwhile finds no new number or all of them; in
// between he would take a timeline for the newest that has no WAL, and not find the way back from it.  WAL is held back
// until all histories are archived (archive_hold.cpp): a restore would not find it, and still report success.
//
// A primary may have died before it was through, even before the history of its own timeline was archived.  Its
// successor makes up for that, back to a timeline whose first segment is archived, since histories go first, or can no
// longer be archived, since no restore crosses that.  WAL waits for no earlier history: the archive may be new, or have
// expired it.  restore_command knows which timelines are complete, and the search then ends after several in a row that
// WAL had no need of.  One says nothing of those before it, where primaries followed each other within seconds.
//
// The archive may have a number already, of a restored copy that archives there, or of a primary that died so early
// that nobody here knows of it.  Many an archive_command refuses a second copy, and PostgreSQL would try that for ever,
// before any WAL.  So restore_command is asked again after each failure.  Without one, a file that was refused twice,
// while another was taken in between, counts as archived; only for that test is WAL let through early.
#include "history_archiving.hpp"

#include "archive.hpp"
#include "archive_question.hpp"
#include "archive_status.hpp"
#include "driver/following.hpp"
#include "shared/entry.hpp"
#include "shared/restore_command.hpp"
#include "shared/shmem.hpp"
#include "shared/standing.hpp"
#include "shared/timeline_files.hpp"
#include "stream/archive_hold.hpp"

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
#include <utility>
#include <vector>

namespace pg_ha {

namespace {

constexpr long slow_poll_ms = 1000; // the archive is slow, or down
constexpr int complete_enough = 8;  // timelines in a row

enum class State { begin,
                   next,
                   asked,
                   offered,
                   asked_again,
                   withdrawn };

struct Gap {
    TimeLineID primary = 0; // this server's own timeline: what is done for an older one is void
    TimeLineID after = 0;   // the timeline after the gap; 0: all is archived
    TimeLineID first = 0;   // the lowest number of the gap
    TimeLineID number = 0;  // being looked up
    State state = State::begin;
    bool can_ask = false;  // restore_command knows
    bool missing = false;  // something was, in this gap
    int complete = 0;      // timelines in a row for which WAL has not waited
    TimestampTz since = 0; // offered or withdrawn
    bool told = false;     // that its own history is not taken
    bool holds = false;    // WAL waits for this gap

    std::vector<TimeLineID> owed; // the numbers that the archive lacks, highest first
    TimeLineID refused = 0;       // the last number that the archiver has failed on

    std::pair<TimeLineID, XLogRecPtr> archived; // WAL up to there, when this server began to lead
    XLogSegNo oldest_segment = 0;               // in pg_wal, at that time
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
        if (seen.members[i].archived_timeline != gap.primary)
            gap.archived = std::max(gap.archived, {seen.members[i].archived_timeline, seen.members[i].archived_lsn});
}

struct Fork {
    TimeLineID parent = 0; // 0: none
    XLogRecPtr lsn = InvalidXLogRecPtr;
};

Fork fork_of(TimeLineID timeline) {
    List *history = readTimeLineHistory(gap.primary); // newest first
    Fork fork;
    for (int i = 1; i < list_length(history); i++)
        if (const auto *child = static_cast<const TimeLineHistoryEntry *>(list_nth(history, i - 1)); child->tli == timeline)
            fork = {static_cast<const TimeLineHistoryEntry *>(list_nth(history, i))->tli, child->begin};
    list_free_deep(history);
    return fork;
}

// Whether this server may yet archive the segment in which that earlier timeline begins.
bool wal_waits_for(TimeLineID timeline) {
    const Fork fork = fork_of(timeline);
    const bool is_archived = gap.archived.first >= timeline && gap.archived.second > fork.lsn;
    return fork.parent != 0 && !is_archived && segment_of(static_cast<Lsn>(fork.lsn)) >= gap.oldest_segment;
}

void begin_gap_before(TimeLineID timeline) {
    const bool own = timeline == gap.primary; // its history PostgreSQL archives
    const TimeLineID parent = fork_of(timeline).parent;
    gap.holds = own ? gap.holds : wal_waits_for(timeline);
    gap.after = parent != 0 && (own || gap.holds || gap.can_ask) ? timeline : 0;
    gap.first = parent + 1;
    gap.number = own ? timeline - 1 : timeline;
    gap.missing = false;
    gap.state = State::next;
}

// The usual failover skips no number, and follows a timeline of which WAL, and so each earlier history, is archived.
bool only_own_history_is_missing() {
    const TimeLineID parent = fork_of(gap.primary).parent;
    return parent == 0 || (parent + 1 == gap.primary && !wal_waits_for(parent));
}

long next_number(bool owed) {
    gap.state = State::next;
    const auto prepare = [] {
        fill_placeholder(gap.number, gap.after);
        gap.owed.push_back(gap.number);
    };
    if (const Failure failure = owed ? run_cpp(prepare) : Failure{}; failure.failed) {
        ereport(LOG, (errmsg("pg_ha: the history of timeline %u cannot be archived yet: %s", gap.number, failure.text)));
        return idle_ms;
    }
    gap.missing = gap.missing || owed;
    gap.number--;
    return 0;
}

// The archiver takes the lowest number first, so that one is offered only when it is the last.
std::size_t offered_count() { return std::max<std::size_t>(gap.owed.size() - 1, 1); }

long finish_gap() {
    gap.complete = gap.missing && gap.holds ? 0 : gap.complete + 1;
    if (gap.complete < complete_enough)
        begin_gap_before(gap.first - 1);
    else
        gap.after = 0;
    return 0;
}

long offer() {
    if (gap.owed.empty())
        return finish_gap();
    if (gap.holds)
        hold_wal_archiving();
    gap.state = State::offered;
    gap.since = GetCurrentTimestamp();
    for (std::size_t i = 0; i < offered_count(); i++) {
        char name[MAXFNAMELEN];
        TLHistoryFileName(name, gap.owed[i]);
        drop_status(gap.owed[i], ".done"); // of a copy that came from another server
        XLogArchiveNotify(name);
    }
    return archive_poll_ms;
}

// After each offer, the archiver sleeps for 2 s at the hold. So missing numbers in a row are offered together.
bool continues_in_next_gap() {
    return gap.can_ask && !gap.owed.empty() && gap.owed.back() == gap.first && wal_waits_for(gap.first - 1);
}

long look_at_number() {
    if (gap.number < gap.first)
        return continues_in_next_gap() ? finish_gap() : offer();
    if (gap.can_ask) {
        if (archive_ask(gap.number))
            gap.state = State::asked;
        return archive_poll_ms;
    }
    return next_number(gap.after != gap.primary || !has_status(gap.number, ".done"));
}

long look_at_answer() {
    const ArchiveAnswer answer = archive_answer();
    return answer == ArchiveAnswer::pending ? archive_poll_ms : next_number(answer == ArchiveAnswer::no);
}

// Where this server's own history is found, restore_command and archive_command are about the same archive.
long begin() {
    if (!has_restore_command()) {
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
        (errmsg("pg_ha: the history of timeline %u cannot be archived, and WAL archiving waits for it", gap.primary),
         errhint(
             "If the archive works, a restored copy has archived another file of that name. Stop that copy, run ha_switchover(), and take a new base backup.")));
    return slow_poll_ms;
}

// Takes the offer back, and notes which numbers were archived. The lowest number stays owed unless it was offered.
void withdraw() {
    const auto offered = gap.owed.begin() + static_cast<std::ptrdiff_t>(offered_count());
    std::for_each(gap.owed.begin(), offered, [](TimeLineID number) { drop_status(number, ".ready"); });
    gap.owed.erase(std::remove_if(gap.owed.begin(), offered, [](TimeLineID number) { return has_status(number, ".done"); }), offered);
}

long skip_refused() {
    ereport(LOG, (errmsg("pg_ha: the archive refuses the history of timeline %u, probably because it has that file already", gap.refused)));
    std::erase(gap.owed, gap.refused);
    if (gap.can_ask || gap.after == gap.primary)
        return offer();
    gap.after = 0; // it most likely has the others, too
    return 0;
}

long look_at_second_answer() {
    const ArchiveAnswer answer = archive_answer();
    if (answer == ArchiveAnswer::yes) {
        withdraw();
        return skip_refused();
    }
    if (answer == ArchiveAnswer::no) { // the archiver keeps trying
        gap.state = State::offered;
        gap.since = GetCurrentTimestamp();
    }
    return archive_poll_ms;
}

long look_at_archiver() {
    // In the archiver's order, so this is the number that it works on.
    const auto pending = std::find_if(gap.owed.rend() - static_cast<std::ptrdiff_t>(offered_count()), gap.owed.rend(),
                                      [](TimeLineID number) { return !has_status(number, ".done"); });
    if (pending == gap.owed.rend()) {
        withdraw();
        return offer();
    }
    if (!failed_last(*pending, gap.since))
        return archive_poll_ms;
    const bool again = std::exchange(gap.refused, *pending) == *pending;
    if (gap.can_ask) {
        if (archive_ask(gap.refused))
            gap.state = State::asked_again;
        return archive_poll_ms;
    }
    withdraw();
    if (again)
        return skip_refused();
    release_wal_archiving();
    gap.state = State::withdrawn;
    gap.since = GetCurrentTimestamp();
    return slow_poll_ms;
}

} // namespace

// Of a server that is no member the numbers in between are none of ours: they are of earlier restores, perhaps.
long archive_histories() {
    if (RecoveryInProgress() || !XLogArchivingActive())
        return idle_ms;
    if (!shared->fence.is_armed()) {
        release_wal_archiving();
        return idle_ms;
    }
    // The archive may still be that of the site's source, until pg_hactl promote has ended.
    if (gap.primary == 0 && (is_follower() || has_state_entry(former_source_file))) {
        hold_wal_archiving();
        return slow_poll_ms;
    }
    const TimeLineID primary = GetWALInsertionTimeLine();
    if (gap.primary !=
        primary) { // the first look since this server was promoted, which it never is twice in one process
        gap = {};
        gap.primary = gap.after = primary;
        note_archived_wal();
        (void)run_cpp([] { gap.oldest_segment = first_segment_in_directory(); }); // if it fails, WAL waits for more
        gap.holds = !only_own_history_is_missing();
    }
    if (archive_debt_is_unmarked())
        return archive_poll_ms;
    if (gap.after == 0 || !gap.holds)
        release_wal_archiving();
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
        return look_at_archiver();
    case State::asked_again:
        return look_at_second_answer();
    case State::withdrawn:
        return archiver()->last_archived_timestamp > gap.since ? offer() : slow_poll_ms;
    }
    return idle_ms;
}

} // namespace pg_ha
