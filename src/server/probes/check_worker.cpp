// SPDX-License-Identifier: PostgreSQL
#include "check_worker.hpp"

#include "shared/entry.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

// Other locks are those of ordinary work that may take long, such as the copy of a database or another trial start.
bool check_hangs(CheckProgress &progress, pid_t pid) {
    const PGPROC *worker = BackendPidGetProc(pid);
    const bool waits_for_catalog = worker != nullptr && worker->wait_event_info == (PG_WAIT_LOCK | LOCKTAG_RELATION);
    std::optional<ProcessState> state;
    (void)run_cpp([&state, pid] { state = read_process_state(pid); });
    return progress.hangs(state, waits_for_catalog, Instant{std::chrono::nanoseconds(boot_now_ns())});
}

} // namespace pg_ha
