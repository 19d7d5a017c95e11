// SPDX-License-Identifier: PostgreSQL
//
// Keeps a member's startup process from running restore_command.
//
// It must not ask for history files.  The archive may have timelines that are none of this cluster's: a copy
// that was restored for a test and still archives takes the very number that the next primary needs.  A member would
// be promoted to another timeline than that of its term, or could not be started any more.  It has its histories from
// its primary, like every standby without an archive.
//
// WAL segments are restored by the walreceiver, which checks them first (stream/archive_restore.cpp).
//
// How: guc.c assigns to a variable of ours, so SHOW tells what the files say; the assign hook sets what recovery reads.
#include "restore_command.hpp"

#include "entry.hpp"
#include "guc.hpp"
#include "shell.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/archive.h"
}

namespace pg_ha {

namespace {

char *configured = nullptr; // belongs to guc.c
bool is_member = false;

void assign(const char *value, void *) {
    recoveryRestoreCommand = const_cast<char *>(is_member ? "" : value);
}

} // namespace

void restore_command_install() {
    redirect_text_setting("restore_command", &configured, assign);
}

void restore_command_of_member() {
    is_member = true;
    assign(configured, nullptr);
}

const char *restore_command_configured() {
    return configured;
}

bool has_restore_command() {
    return configured != nullptr && configured[0] != '\0';
}

pid_t start_restore_command(const char *file, const char *target) {
    char oldest[MAXFNAMELEN];
    XLogFileName(oldest, 0, 0, wal_segment_size); // %r: nothing in the archive may be removed
    pid_t pid = 0;
    // One that PostgreSQL refuses, such as for a stray %, brings nothing.
    (void)run_cpp([&] {
        char *command = nullptr;
        guarded([&] { command = BuildRestoreCommand(configured, target, file, oldest); });
        pid = run_shell(command);
        end_shell_on_quit(pid);
        pfree(command);
    });
    return pid;
}

} // namespace pg_ha
