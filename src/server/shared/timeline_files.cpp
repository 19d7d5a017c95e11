// SPDX-License-Identifier: PostgreSQL
//
// The history files in pg_wal, before recovery reads them.  Recovery counts them, one number after the other, to find
// the newest timeline, and reads WAL as far as that says.  A file too few, and a server does not know WAL that it has
// acknowledged; one too many, and it refuses to start.
//
// Terms without a primary have no timeline: an empty file (a placeholder) stands for each, made by the promotion after
// them.  A clone gets the newest history only, so what is missing before it is made from that: also for members that
// were away and ask this server, as primary, for all of them.
#include "os/descriptor.hpp"
#include "driver/timeline_history.hpp"
#include "os/strings.hpp"

#include "backend.hpp"
#include "timeline_files.hpp"
#include "verification.hpp"

extern "C" {
#include "postgres.h"
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "common/file_perm.h"
#include "storage/fd.h"
#include "miscadmin.h"
}

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <dirent.h>
#include <fcntl.h>
#include <stdexcept>
#include <string>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// A server with more timelines than this has had more elections in a row than any cluster survives.
constexpr TimeLineID histories_max = 100000;
constexpr std::size_t history_bytes_max = 16 << 20;

// Newest first, as PostgreSQL lists them.  Does `whole` say something else about what came before the last timeline of
// `part` than `part` itself?  A placeholder says nothing.
bool says_otherwise(const List *whole, const List *part) {
    const int shorter = list_length(part), skipped = list_length(whole) - shorter;
    if (shorter <= 1)
        return false;
    for (int i = 1; i < shorter && skipped >= 0; i++) {
        const auto *ours = static_cast<const TimeLineHistoryEntry *>(list_nth(part, i));
        const auto *theirs = static_cast<const TimeLineHistoryEntry *>(list_nth(whole, i + skipped));
        if (ours->tli != theirs->tli || ours->end != theirs->end)
            return true;
    }
    return skipped < 0;
}

// The history file of this timeline, by that of a later one; empty if it is none of its ancestors.  To the byte, as an archive may
// have it already: PostgreSQL puts an empty line before each entry but the first.
std::string history_before(const std::string &whole, TimeLineID timeline) {
    std::string before;
    for (const std::string &line : os::lines_of(whole)) {
        const std::optional<HistoryLine> read = parse_history_line(line.c_str());
        if (read && raw(read->timeline) == timeline) {
            if (before.ends_with("\n\n"))
                before.pop_back();
            return before;
        }
        before += line + "\n";
    }
    return "";
}

bool contradicts(List *history, const ControlFileData *control) {
    if (tliOfPointInHistory(control->checkPoint, history) != control->checkPointCopy.ThisTimeLineID)
        return true;
    const XLogRecPtr reached = control->minRecoveryPoint;
    if (!XLogRecPtrIsInvalid(reached) && tliOfPointInHistory(reached - 1, history) != control->minRecoveryPointTLI)
        return true;
    const ListCell *cell;
    for_each_from(cell, history, 1) {
        if (says_otherwise(history, readTimeLineHistory(static_cast<const TimeLineHistoryEntry *>(lfirst(cell))->tli)))
            return true;
    }
    return false;
}

bool scan_histories(TimeLineID *newest_real, TimeLineID *newest) {
    *newest_real = *newest = 0;
    DIR *directory = opendir(XLOGDIR);
    if (directory == nullptr)
        return false;
    while (const dirent *entry = readdir(directory)) {
        if (!IsTLHistoryFileName(entry->d_name))
            continue;
        const auto timeline = static_cast<TimeLineID>(strtoul(entry->d_name, nullptr, 16));
        char path[MAXPGPATH];
        TLHistoryFilePath(path, timeline);
        struct stat file;
        if (stat(path, &file) == 0 && file.st_size > 0 && timeline > *newest_real)
            *newest_real = timeline;
        *newest = timeline > *newest ? timeline : *newest;
    }
    closedir(directory);
    return true;
}

} // namespace

std::string history_path(std::uint32_t timeline) {
    char path[MAXPGPATH];
    TLHistoryFilePath(path, timeline);
    return path;
}

Timeline newest_timeline() {
    TimeLineID newest_real, newest;
    if (!scan_histories(&newest_real, &newest))
        throw std::runtime_error(std::string("could not open pg_wal: ") + std::strerror(errno));
    return static_cast<Timeline>(newest_real > 0 ? newest_real : 1);
}

Timeline timeline_of_wal() {
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    const TimeLineID timeline = Max(control->checkPointCopy.ThisTimeLineID, control->minRecoveryPointTLI);
    pfree(control);
    return static_cast<Timeline>(timeline);
}

Timeline timeline_written() { return access(BACKUP_LABEL_FILE, F_OK) != 0 && wrote_last() ? timeline_of_wal() : Timeline::none; }

const char *remove_stale_placeholders() {
    TimeLineID newest_real, newest;
    if (!scan_histories(&newest_real, &newest))
        return "could not open pg_wal";
    for (TimeLineID timeline = newest_real + 1; timeline <= newest; timeline++) {
        char path[MAXPGPATH];
        TLHistoryFilePath(path, timeline);
        if (unlink(path) != 0 && errno != ENOENT)
            return "could not remove an empty timeline history file";
    }
    return nullptr;
}

// Recovery goes for the newest timeline that has a history here, and ends the server if that history does not contain
// what is on disk.  Those before it stay, whatever they say: they are only counted.
const char *remove_foreign_histories() {
    TimeLineID newest_real, newest;
    if (!scan_histories(&newest_real, &newest))
        return "could not open pg_wal";
    bool valid = false;
    const ControlFileData *control = get_controlfile(DataDir, &valid);
    const TimeLineID own = Max(control->checkPointCopy.ThisTimeLineID, control->minRecoveryPointTLI);
    for (TimeLineID timeline = newest_real; valid && timeline > own; timeline--) {
        char path[MAXPGPATH];
        TLHistoryFilePath(path, timeline);
        struct stat file;
        if (stat(path, &file) != 0 || file.st_size == 0)
            continue;
        if (!contradicts(readTimeLineHistory(timeline), control))
            break;
        ereport(LOG, (errmsg("pg_ha: removing the history file of timeline %u", timeline),
                      errdetail("This server's WAL is not part of that history.")));
        if (unlink(path) != 0)
            return "could not remove a timeline history file";
    }
    return remove_stale_placeholders();
}

std::uint64_t first_segment_in_directory() {
    XLogSegNo first = PG_UINT64_MAX;
    guarded([&first] {
        DIR *directory = AllocateDir(XLOGDIR);
        while (const dirent *entry = ReadDir(directory, XLOGDIR)) {
            TimeLineID timeline;
            XLogSegNo segment;
            if (!IsXLogFileName(entry->d_name))
                continue;
            XLogFromFileName(entry->d_name, &timeline, &segment, wal_segment_size);
            first = Min(first, segment);
        }
        FreeDir(directory);
    });
    return first == PG_UINT64_MAX ? 0 : first;
}

History history_of(Timeline timeline) {
    List *entries = nullptr;
    guarded([timeline, &entries] { entries = readTimeLineHistory(raw(timeline)); });
    History history;
    for (int i = list_length(entries) - 1; i >= 0; i--) {
        const auto *entry = static_cast<const TimeLineHistoryEntry *>(list_nth(entries, i));
        history.push_back({static_cast<Timeline>(entry->tli), i == 0 ? Lsn::none : static_cast<Lsn>(entry->end)});
    }
    guarded([entries] { list_free_deep(entries); });
    return history;
}

int complete_histories() {
    const TimeLineID newest = raw(newest_timeline());
    if (newest <= 1)
        return 0;
    const Fd newest_file(open(history_path(newest).c_str(), O_RDONLY));
    if (newest_file.get() < 0)
        fail("open", history_path(newest));
    const std::string whole = read_up_to(newest_file.get(), history_bytes_max, history_path(newest));
    int made = 0;
    // Downwards, so that recovery, which counts upwards, finds none of the new timelines or all of them.
    for (TimeLineID timeline = newest - 1; timeline >= 2 && newest - timeline <= histories_max; timeline--) {
        if (access(history_path(timeline).c_str(), F_OK) == 0)
            continue;
        const Fd file(create_durably(history_path(timeline), history_before(whole, timeline)));
        if (file.get() < 0 || fchmod(file.get(), pg_file_create_mode) != 0) // backups may be the group's (initdb -g)
            fail("create", history_path(timeline));
        made++;
    }
    return made;
}

void fill_placeholder(std::uint32_t number, std::uint32_t after) {
    // A restored server has only the histories that its recovery has fetched.
    if (access(history_path(after).c_str(), F_OK) != 0)
        complete_histories();
    struct stat there;
    if (stat(history_path(number).c_str(), &there) == 0 && there.st_size > 0)
        return;
    const Fd file(open(history_path(after).c_str(), O_RDONLY));
    if (file.get() < 0)
        fail("open", history_path(after));
    const Fd filled(create_durably(history_path(number), read_up_to(file.get(), history_bytes_max, history_path(after))));
    if (filled.get() < 0 || fchmod(filled.get(), pg_file_create_mode) != 0)
        fail("create", history_path(number));
}

} // namespace pg_ha
