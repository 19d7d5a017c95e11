// SPDX-License-Identifier: PostgreSQL
//
// Two WAL records end a standby whose host is not prepared for them: a new tablespace without a usable directory, and
// higher limits of the primary. All standbys get the same record, so the primary would lose its majority. Replay
// therefore waits before such a record, while the server keeps voting and its walreceiver keeps running.
//
// A missing directory is never created here. On the primary it may be a mount point or a link to another disk.
//
// The wrappers run in the startup process. No object here has a destructor.
#include "replay_waits.hpp"

#include "shared/compat.hpp"
#include "shared/own_limits.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "commands/tablespace.h"
#include "common/file_perm.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "postmaster/startup.h"
#include "storage/fd.h"
#include "storage/pmsignal.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <cerrno>
#include <sys/stat.h>

namespace pg_ha {

namespace {

constexpr long replay_wait_us = 100000;

bool replays_as_member() { return StandbyMode && shared->fence.is_armed(); }

bool is_record(XLogReaderState *record, uint8 kind) { return (XLogRecGetInfo(record) & ~XLR_INFO_MASK) == kind; }

// Exits if the server is being stopped.
void pause_replay_briefly() {
    if (!shared->node_latch) // after a crash the postmaster starts workers only on request
        SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
    pgstat_report_wait_start(PG_WAIT_EXTENSION);
    pg_usleep(replay_wait_us);
    pgstat_report_wait_end();
    ProcessStartupProcInterrupts();
}

// ---- tablespaces ----

// After a restart the record is replayed again, and the directory then has this server's own files.
bool is_own_tablespace(const struct stat &location) {
    bool found = false;
    DIR *links = AllocateDir("pg_tblspc");
    while (const dirent *entry = ReadDir(links, "pg_tblspc")) {
        char path[MAXPGPATH];
        snprintf(path, sizeof(path), "pg_tblspc/%s", entry->d_name);
        struct stat target = {};
        if (stat(path, &target) == 0 && target.st_dev == location.st_dev && target.st_ino == location.st_ino)
            found = true;
    }
    FreeDir(links);
    return found;
}

// Takes the steps at which PostgreSQL's redo could fail. Returns what is wrong with the directory, or null.
const char *prepare_tablespace(const char *location) {
    constexpr int has_files = 4; // a result of pg_check_dir()
    struct stat directory = {};
    if (stat(location, &directory) != 0)
        return errno == ENOENT ? "does not exist" : "cannot be accessed";
    if (!S_ISDIR(directory.st_mode))
        return "is not a directory";
    char inner[MAXPGPATH];
    snprintf(inner, sizeof(inner), "%s/%s", location, TABLESPACE_VERSION_DIRECTORY);
    // PostgreSQL refuses such a directory on a primary only. A standby would overwrite the other server's files.
    if (pg_check_dir(inner) == has_files && !is_own_tablespace(directory))
        return "holds the files of another tablespace";
    if (chmod(location, static_cast<mode_t>(pg_dir_create_mode)) != 0)
        return errno == EPERM ? "belongs to another user" : "is not writable";
    if ((MakePGDirectory(inner) != 0 && errno != EEXIST) || access(inner, R_OK | W_OK | X_OK) != 0)
        return "is not writable";
    return pg_check_dir(inner) < 0 ? "holds a file in place of the tablespace" : nullptr;
}

void wait_for_tablespace(const char *location) {
    const char *reported = nullptr;
    while (const char *problem = prepare_tablespace(location)) {
        if (problem != reported) {
            Text text;
            snprintf(text, sizeof(text), "replay waits for tablespace directory \"%.150s\", which %s", location,
                     problem);
            shared->replay_waits_for.write(text);
            ereport(WARNING,
                    (errmsg("pg_ha: %s", text), errdetail("This server keeps voting, but cannot become the primary."),
                     errhint("Provide \"%s\" on this host as an empty directory that the server's user owns. "
                             "Replay then continues without a restart.",
                             location)));
            reported = problem;
        }
        pause_replay_briefly();
    }
    if (reported == nullptr)
        return;
    const Text none = "";
    shared->replay_waits_for.write(none);
    ereport(LOG, (errmsg("pg_ha: replay continues: tablespace directory \"%s\" is usable now", location)));
}

// ---- limits ----

// PostgreSQL would pause here and exit at a promotion, or exit at once if it does not accept sessions yet.
// Only a restart ends this wait (node/limits_restart.cpp).
void wait_for_limits(const xl_parameter_change &primary) {
    const RecoveryParameters needed = limits_in(primary);
    if (std::ranges::equal(needed, running_limits(), std::less_equal()))
        return;
    shared->replay_needs_limits.write(needed);
    wake_latch(shared->node_latch);
    for (;;)
        pause_replay_briefly();
}

} // namespace

void wait_before_tablespace_record(XLogReaderState *record) {
    if (is_record(record, XLOG_TBLSPC_CREATE) && replays_as_member()) {
        const char *location = reinterpret_cast<const xl_tblspc_create_rec *>(XLogRecGetData(record))->ts_path;
        if (location[0] != '\0') // an in-place tablespace has no location
            wait_for_tablespace(location);
    }
}

void wait_before_xlog_record(XLogReaderState *record) {
    if (is_record(record, XLOG_PARAMETER_CHANGE) && EnableHotStandby && replays_as_member()) {
        xl_parameter_change primary;
        memcpy(&primary, XLogRecGetData(record), sizeof(primary));
        wait_for_limits(primary);
    }
}

} // namespace pg_ha
