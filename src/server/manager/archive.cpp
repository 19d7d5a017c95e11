// SPDX-License-Identifier: PostgreSQL
//
// The archive gets every WAL file of the cluster's history, whoever dies.  With archive_mode = on PostgreSQL archives
// on the primary alone: a standby marks what it receives as archived, and removes WAL that its own archiver still had
// to copy when it was a primary.  So
//
// - who writes, or was a primary when it went down, tells in its heartbeats up to where the archive has everything;
// - every standby keeps the WAL from there on, in the slot pg_ha_archive, within the limits of pg_ha.retention_size;
// - who is promoted marks that WAL as ready for its own archiver, and then drops the slot.  So the slot is the debt,
//   and a server that dies before it has settled the debt still knows it.  Where primaries follow each other faster than
//   slots are made, what was known before (archive_memory.hpp) is the debt.
//
// Many an archive_command refuses a file that the archive has, and PostgreSQL's archiver tries no other before.  So the
// successor waits a little for the last word of the old primary, which has the marks of its own archiver.  What is
// refused nevertheless is put aside for a while, and marked as archived once somebody says so or the archive's copy is
// found to be the same.
//
// One position can describe the archive only if WAL arrives there in order.  So the successor's own WAL is held back until
// the debt is marked.  Otherwise the next primary would archive that WAL again.
//
// Must never mark a file as archived for want of knowledge.  With archive_mode = always every server archives for
// itself, and nothing of this is needed.
#include "archive.hpp"

#include "archive_compare.hpp"
#include "archive_memory.hpp"
#include "archive_status.hpp"
#include "shared/backend.hpp"
#include "shared/entry.hpp"
#include "shared/slots.hpp"
#include "shared/timeline_files.hpp"
#include "shared/verification.hpp"
#include "stream/archive_hold.hpp"
#include "stream/last_segment.hpp"
#include "stream/stray_segments.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/pgarch.h"
}

#include <algorithm>
#include <set>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr uint64 second_ns = UINT64CONST(1000000000);
constexpr uint64 last_word_patience_ns = 10 * second_ns;
// A standby that has listened for so long and heard nothing of the archive stops waiting for the primary to report it.  A primary
// that was just promoted says nothing before it has heard the last word.
constexpr uint64 listened_ns = last_word_patience_ns + 5 * second_ns;
constexpr char untold_slot[] = "pg_ha_archive_untold"; // of a standby that does not know yet what the archive lacks
constexpr uint64 refused_pause_ns = 60 * second_ns, refused_pause_max_ns = 600 * second_ns;

// What the next primary owes the archive.  Of the manager worker.
struct Debt {
    bool standby = false;        // this server is one, or was promoted and has not settled yet
    uint64 since = 0, heard = 0; // BOOTTIME: first and last look as a standby
    uint64 member_since = 0;     // BOOTTIME: first look as a standby of this cluster
    Lsn from = Lsn::none;        // none: nothing.  A standby keeps WAL from here on, by the slot
    bool cut = false;            // by the limit: there was more before it
    uint64 due = 0;              // BOOTTIME: until then the old primary may still say what it has archived
};
Debt debt;

void say(Position archived) {
    pg_atomic_write_u64(&shared->archived_lsn, raw(archived.lsn));
    pg_write_barrier();
    pg_atomic_write_u32(&shared->archived_timeline, raw(archived.timeline));
}

// ---- who says what ------------------------------------------------------------------------------------------------

// Of the present timeline only who writes it can know.  Another member that says something of that number was promoted
// by hand, and has archived other WAL.
std::vector<Position> said_by_members(const Snapshot &snapshot, Timeline present) {
    std::vector<Position> said;
    for (int i = 0; i < snapshot.member_count; i++) {
        const MemberRow &row = snapshot.members[i];
        const auto timeline = static_cast<Timeline>(row.archived_timeline);
        if (timeline != present || row.self || row.is_primary)
            said.push_back({timeline, static_cast<Lsn>(row.archived_lsn)});
    }
    return said;
}

// Whoever wrote before this server is a standby by now, so its archiver has ended.
bool last_word_heard(const Snapshot &snapshot, const History &history) {
    const uint32 before = history.size() < 2 ? 0 : raw(history[history.size() - 2].timeline);
    return std::any_of(snapshot.members, snapshot.members + snapshot.member_count, [before](const MemberRow &row) {
        return !row.self && row.in_recovery && row.archived_timeline == before;
    });
}

// Left over from a time as primary, or taken over although the old primary had archived it after all.
void believe(std::vector<Segment> &segments, Lsn archived) {
    bool any = false;
    for (Segment &segment : segments)
        if (!segment.done && segment.number < segment_of(archived)) {
            any = any || segment.ready;
            mark_done(segment);
        }
    if (any)
        PgArchWakeup(); // only sets a latch; it may be waiting before it tries such a file again
}

void forget(const char *slot) {
    if (slot_position(slot))
        drop_slot(slot);
}

// ---- the debt -----------------------------------------------------------------------------------------------------

void keep_as_standby(RetentionRow &row, const RetentionSight &sight, std::optional<Lsn> slot, ArchiveReport &report) {
    if (row.state == Retention::dropped && !debt.cut)
        report.event = "retains only the newest WAL for the archive: " + row.reason;
    if (row.state == Retention::following && segment_of(row.from) < segment_of(sight.oldest)) {
        row.state = Retention::dropped;
        row.reason = "the WAL from " + to_string(row.from) + " to " + to_string(sight.oldest) +
                     ", which is not archived yet, has been removed here";
    }
    debt.cut = row.state == Retention::dropped;
    debt.from = std::max({row.from, debt.from, sight.oldest});
    if (slot && (*slot == Lsn::none || row.state == Retention::none)) {
        drop_slot(archive_slot);
        slot.reset();
    }
    if (row.state == Retention::none || (slot && segment_of(*slot) == segment_of(debt.from)))
        return;
    if (const std::string error = hold_slot(archive_slot, debt.from); !error.empty())
        report.alarm = "WAL cannot be kept for the archive: " + error;
}

// A standby that has just joined does not know yet what the archive lacks, and its next restartpoint would remove that.
void keep_until_told(const RetentionSight &sight) {
    debt.member_since = debt.member_since == 0 ? debt.heard : debt.member_since;
    if (debt.heard - debt.member_since >= listened_ns)
        forget(untold_slot);
    else if (!slot_position(untold_slot))
        (void)hold_slot(untold_slot, sight.oldest); // if it fails: again in a second
}

uint64 last_word_deadline() {
    debt.due = debt.due == 0 ? boot_now_ns() + last_word_patience_ns : debt.due;
    return debt.due;
}

// This server was promoted.  Does nothing as long as the old primary may still say what it has archived.
void settle(const Snapshot &snapshot, const RetentionSight &sight, std::vector<Segment> &segments,
            ArchiveReport &report) {
    std::vector<Segment *> owed;
    for (Segment &segment : segments)
        if (!segment.ready && segment.number >= segment_of(debt.from) && segment.timeline != sight.own.timeline)
            owed.push_back(&segment);
    if ((!owed.empty() || debt.cut) && boot_now_ns() < last_word_deadline() && !last_word_heard(snapshot, sight.history))
        return;
    for (Segment *segment : owed)
        mark_ready(*segment);
    make_marks_durable();
    forget_archived();
    forget(archive_slot);
    if (!owed.empty())
        report.event = "archives " + std::to_string(owed.size()) +
                       " WAL files that the last primary had not archived, from " + owed.front()->name + " on";
    if (debt.cut)
        report.event += (owed.empty() ? "" : "; ") +
                        std::string("earlier WAL is permanently missing from the archive: take a base backup");
    debt = {};
}

// ---- what the archive refuses ---------------------------------------------------------------------------------------

std::set<std::string> put_aside; // they have no mark until their next attempt

struct Failing {
    char name[MAXFNAMELEN] = ""; // of the file that the archiver fails on now; empty: none
    int64 count = 0;             // of failures so far
};

Failing failing_now() {
    Failing now;
    guarded([&now] {
        pgstat_clear_snapshot();
        const PgStat_ArchiverStats *stats = pgstat_fetch_stat_archiver();
        now.count = stats->failed_count;
        if (stats->last_failed_timestamp > stats->last_archived_timestamp)
            strlcpy(now.name, stats->last_failed_wal, sizeof(now.name));
    });
    return now;
}

void judge_refused(Segment &segment, ArchiveReport &report) {
    const ArchivedCopy copy = compare_with_archive(segment.name);
    if (copy == ArchivedCopy::same)
        mark_done(segment);
    else if (copy == ArchivedCopy::different)
        report.alarm = "the archive has a file " + segment.name +
                       " that differs from the one in pg_wal: if a failover left it incomplete, remove it from the archive";
    else if (copy == ArchivedCopy::unasked)
        report.alarm = "the archive refuses " + segment.name +
                       ", which an earlier primary may have archived: set restore_command, so that pg_ha can compare the files";
}

// The archiver tries histories before all WAL.  One that is left over from an earlier time as primary may have been archived by a
// successor.  So may the label of a backup.  Of a .partial the next timeline has all that counts: a refused one may stay away.
void look_at_history(const Failing &failing) {
    static int64 looked_at = 0;
    const bool partial = IsPartialXLogFileName(failing.name);
    if (!IsTLHistoryFileName(failing.name) && !IsBackupHistoryFileName(failing.name) && !partial)
        return;
    if (failing.count != looked_at) // the archive may work by now
        forget_comparisons();
    looked_at = failing.count;
    const ArchivedCopy copy = compare_with_archive(failing.name);
    if (copy != ArchivedCopy::same && !(partial && copy == ArchivedCopy::different))
        return;
    guarded([&failing] { XLogArchiveForceDone(failing.name); });
    PgArchWakeup();
}

// Of earlier primaries.  What this server has written itself nobody else can have archived.
void pass_over_refused(std::vector<Segment> &segments, Timeline current, ArchiveReport &report) {
    static uint64 again_at = 0, pause = refused_pause_ns;
    static int64 failures_before = 0;
    const Failing failing = failing_now();
    const uint64 now = boot_now_ns();
    const bool again = again_at != 0 && now >= again_at;
    look_at_history(failing);
    bool any = false;
    for (Segment &segment : segments) {
        if (segment.done || segment.timeline == current)
            continue;
        if (segment.ready && failing.count > failures_before && segment.name == failing.name) {
            mark_neither(segment);
            put_aside.insert(segment.name);
            PgArchWakeup();
        }
        if (segment.ready)
            continue;
        any = true;
        if (again)
            mark_ready(segment);
        else
            judge_refused(segment, report);
    }
    if (again) {
        forget_comparisons();
        failures_before = failing.count;
        pause = Min(2 * pause, refused_pause_max_ns);
    }
    if (!any) {
        pause = refused_pause_ns;
        put_aside.clear();
    }
    again_at = !any ? 0 : again || again_at == 0 ? now + pause
                                                 : again_at;
}

// PostgreSQL marks the WAL from before archive_mode was on only when it wants to remove it. Until then, the archive would
// seem to end before that WAL.
void mark_earlier_wal(std::vector<Segment> &segments) {
    for (Segment &segment : segments)
        if (const char *name = segment.name.c_str(); !segment.done && !segment.ready && !put_aside.contains(name)) {
            guarded([name] { (void)XLogArchiveCheckDone(name); });
            segment.ready = true;
        }
}

// What is owed at the least, by a server that was promoted before anybody could tell it more: all that it has.
Lsn owed_unheard() {
    const bool primary_was_silent = debt.heard - debt.since >= listened_ns;
    return debt.standby && !primary_was_silent ? static_cast<Lsn>(1) : Lsn::none;
}

// The marks in a copy are those of a backup, and while there is a debt they are a standby's.
bool marks_are_own() {
    return access(BACKUP_LABEL_FILE, F_OK) != 0 &&
           access((std::string("pg_replslot/") + archive_slot).c_str(), F_OK) != 0;
}

void say_what_was_archived() {
    const Failure failure = run_cpp([] {
        if (!XLogArchivingActive() || XLogArchivingAlways())
            return;
        std::optional<Position> known = recall_archived();
        if (!known) {
            const Timeline timeline = newest_timeline();
            known = wrote_last() && marks_are_own() ? archived_by(segments_of(history_of(timeline)), timeline) : Position{};
            remember_archived(*known);
        }
        say(*known);
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: could not determine what this server has archived: %s", failure.text)));
}

// Recovery that finds no record after a shutdown checkpoint calls no resource manager, so it can end in a promotion without
// end_of_replay() in spare_segments.cpp. If replay does begin, this is undone there.
void prepare_promotion_without_replay() {
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    if (valid && control->checkPointCopy.redo == control->checkPoint) {
        constexpr XLogRecPtr record_bytes = MAXALIGN(SizeOfXLogRecord + SizeOfXLogRecordDataHeaderShort + sizeof(CheckPoint));
        keep_last_segment_name(control->checkPointCopy.ThisTimeLineID, control->checkPoint + record_bytes);
        hold_wal_archiving();
    }
    pfree(control);
}

} // namespace

void archive_at_start() {
    release_wal_archiving(); // left by a crash, or copied by pg_rewind
    const Failure failure = run_cpp([] {
        const Timeline newest = newest_timeline();
        Timeline own = Timeline::none;
        guarded([&own] { own = timeline_of_wal(); });
        History known = history_of(newest);
        for (const TimelineEnd &entry : history_of(own)) // the newest history may be a foreign one
            known.push_back(entry);
        guarded([&known, newest] {
            discard_segments_outside(known);
            forget_kept_segment_names(raw(newest));
        });
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: could not clean up pg_wal after an interrupted promotion: %s", failure.text)));
    say_what_was_archived();
    prepare_promotion_without_replay();
}

void note_standby() {
    static bool recalled = false;
    if (!recalled)
        debt.standby = recall_archived().has_value();
    recalled = true;
    if (!RecoveryInProgress())
        return;
    debt.standby = true;
    debt.heard = boot_now_ns();
    debt.since = debt.since == 0 ? debt.heard : debt.since;
}

bool archive_debt_is_unmarked() {
    constexpr uint64 last_pass_ns = 2 * second_ns; // passes that fail must not stop the archiver
    return (debt.standby || debt.from != Lsn::none) && boot_now_ns() < last_word_deadline() + last_pass_ns;
}

void keep_nothing_for_archive() {
    forget(archive_slot);
    forget(untold_slot);
}

ArchiveReport keep_archive_whole(const Snapshot &snapshot, const RetentionSight &sight) {
    ArchiveReport report;
    const bool standby = RecoveryInProgress();
    const std::optional<Lsn> slot = slot_position(archive_slot);
    // A former primary's WAL from before archiving is owed to no archive, like the WAL that it now receives.
    static Timeline marked = Timeline::none;
    if (standby && !XLogArchivingActive() && std::exchange(marked, sight.own.timeline) != sight.own.timeline)
        mark_done_before(sight.own.timeline);
    if (!XLogArchivingActive() || (standby && XLogArchivingAlways())) {
        keep_nothing_for_archive();
        debt = {};
        return report;
    }
    std::vector<Segment> segments = segments_of(sight.history);
    Lsn archived = archived_to(said_by_members(snapshot, sight.own.timeline), sight);
    if (!XLogArchivingAlways())
        believe(segments, archived);
    if (debt.standby || slot)
        debt.from = std::max({debt.from, slot.value_or(Lsn::none), archived});
    if (!standby && segment_of(archived) >= segment_of(debt.from)) // the old primary has closed the gap
        debt.cut = false;
    if (!standby && debt.from == Lsn::none)
        debt.from = owed_unheard();
    if (!standby && debt.from != Lsn::none)
        settle(snapshot, sight, segments, report);
    if (!standby && debt.from == Lsn::none) {
        if (std::exchange(debt.standby, false)) // no primary has reported on the archive
            forget_archived();
        mark_earlier_wal(segments);
        pass_over_refused(segments, sight.own.timeline, report);
        Position own = archived_by(segments, sight.own.timeline);
        if (own.timeline == Timeline::none) // no file has a mark: all that had one are archived and removed
            own = {sight.own.timeline, sight.oldest};
        say(own);
        archived = own.lsn;
    }
    if (archived == Lsn::none)
        archived = debt.from;
    if (archived == Lsn::none) {
        if (standby)
            keep_until_told(sight);
        return report;
    }
    report.row = archive_row(archived, sight);
    report.row->slot = archive_slot;
    if (report.alarm.empty() && report.row->state != Retention::none && !report.row->reason.empty())
        report.alarm = "the archive lacks so much WAL that a failover may leave a gap in it: see ha_slots";
    if (standby)
        keep_as_standby(*report.row, sight, slot, report);
    if (standby || debt.from == Lsn::none) // a debt that was not heard of has no other slot
        forget(untold_slot);
    return report;
}

} // namespace pg_ha
