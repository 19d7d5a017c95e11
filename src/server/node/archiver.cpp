// SPDX-License-Identifier: PostgreSQL
//
// A primary becomes a standby by a restart of all its processes, which kills the archiver with the command that it
// runs. A file that is cut short stays in the archive, and then nobody can archive the whole one.  So the archiver is
// allowed to finish what it copies: after SIGTERM it begins nothing new, and waits.
#include "archiver.hpp"

#include "process.hpp"

extern "C" {
#include "access/xlog.h"
#include "utils/wait_event.h"
}

#include <csignal>

namespace pg_ha {

bool archiver_is_done() {
    const PGPROC *process = find_process(B_ARCHIVER);
    if (process == nullptr)
        return true;
    kill(process->pid, SIGTERM);
    return process->wait_event_info == WAIT_EVENT_ARCHIVER_MAIN;
}

bool archiver_is_missing() { return XLogArchivingActive() && find_process(B_ARCHIVER) == nullptr; }

} // namespace pg_ha
