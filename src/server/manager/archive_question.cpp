// SPDX-License-Identifier: PostgreSQL
#include "archive_question.hpp"

#include "shared/restore_command.hpp"
#include "shared/shell.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "storage/ipc.h"
}

#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr uint64 limit_ns = UINT64CONST(30000000000);
constexpr char answer_file[] = "pg_stat_tmp/pg_ha.history"; // in no backup

pid_t asked = 0; // leads a process group of its own; 0: no question is open
uint64 give_up = 0;

void end_question_at_exit(int, Datum) {
    if (asked != 0)
        end_shell(asked);
}

} // namespace

bool archive_ask(TimeLineID timeline) {
    static bool registered = false;
    if (asked != 0)
        return false;
    if (!registered)
        before_shmem_exit(end_question_at_exit, 0);
    registered = true;
    (void)unlink(answer_file);
    char history[MAXFNAMELEN];
    TLHistoryFileName(history, timeline);
    asked = start_restore_command(history, answer_file);
    give_up = boot_now_ns() + limit_ns;
    return true;
}

ArchiveAnswer archive_answer() {
    int status = 0;
    const pid_t ended = asked == 0 ? -1 : waitpid(asked, &status, WNOHANG);
    if (ended == 0) {
        if (boot_now_ns() >= give_up) {
            end_shell(asked);
            give_up = UINT64_MAX; // as a rule it is gone at the next look
        }
        return ArchiveAnswer::pending;
    }
    asked = 0;
    const bool there = ended > 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0 && access(answer_file, F_OK) == 0;
    (void)unlink(answer_file);
    return there ? ArchiveAnswer::yes : ArchiveAnswer::no;
}

} // namespace pg_ha
