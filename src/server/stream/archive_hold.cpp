// SPDX-License-Identifier: PostgreSQL
//
// After a promotion no WAL may reach the archive before the history files that lead to it (history_archiving.cpp),
// or before the WAL that the last primary had not archived (archive.cpp).
// PostgreSQL's archiver takes history files first, but only those that are marked already, and it has no hook.
//
// The hold is an entry in archive_status that sorts after all history files and before all segments. No file of that
// name exists, so the archiver tries to remove the entry. That fails because the entry is a directory. The archiver
// then logs a warning and starts again at its next wakeup. It never passes the entry to archive_command.
//
// Unlike the archiver, commits never wait for the hold. If it stopped working, only the order would be lost.
#include "archive_hold.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "postmaster/pgarch.h"
#include "storage/fd.h"
#include "storage/ipc.h"
}

#include <cerrno>
#include <unistd.h>

namespace pg_ha {

namespace {

// The archiver ignores names with other letters than those of ".history.backup.partial".
constexpr const char *hold = XLOGDIR "/archive_status/00000000.history.priority.ready";

void release_at_exit(int /*status*/, Datum /*unused*/) { release_wal_archiving(); }

} // namespace

void archive_hold_install() { on_proc_exit(release_at_exit, 0); }

void hold_wal_archiving() {
    if (!XLogArchivingActive())
        return;
    if (MakePGDirectory(hold) != 0 && errno != EEXIST)
        ereport(LOG, (errcode_for_file_access(), errmsg("pg_ha: could not create directory \"%s\": %m", hold)));
    else if (IsUnderPostmaster)
        PgArchForceDirScan(); // the archiver may have a list of segments already
}

void release_wal_archiving() {
    if (rmdir(hold) == 0 && IsUnderPostmaster)
        PgArchWakeup();
}

} // namespace pg_ha
