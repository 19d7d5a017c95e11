// SPDX-License-Identifier: PostgreSQL
//
// The startup process turns a stop that would never end into an immediate one, as the last thing it does.  No session has been let in,
// so nothing is given up.  It uses atexit(), because PostgreSQL clears its own exit callbacks after the fork.
#include "early_stop.hpp"

#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "miscadmin.h"
}

#include <cstdlib>
#include <unistd.h>

namespace pg_ha {

namespace {

// In that cycle the postmaster starts workers only once it has heard that redo has begun, and from then on it stops as ever.
void finish_early_stop() {
    if (!AmStartupProcess() || shared->node_pid != 0 || getppid() != PostmasterPid || !postmaster_stops())
        return;
    ereport(LOG, (errmsg("pg_ha: switching to an immediate shutdown: the request came before recovery had begun")));
    switch_to_immediate_shutdown();
}

} // namespace

void early_stop_watch() {
    static bool watches = false;
    watches = watches || atexit(finish_early_stop) == 0;
}

} // namespace pg_ha
