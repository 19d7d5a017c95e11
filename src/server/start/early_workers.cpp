// SPDX-License-Identifier: PostgreSQL
//
// The postmaster looks for workers to start whenever a process asks for one.  After a crash it may start them once redo has
// begun.  The startup process logs that moment, and no other hook runs there.  With log_min_messages = fatal or panic workers
// start later (stream/gate.cpp).
#include "early_workers.hpp"

#include "shared/shmem.hpp"

extern "C" {
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "storage/pmsignal.h"
#include "utils/elog.h"
}

namespace pg_ha {

void ask_for_workers(const ErrorData *message) {
    if (!AmStartupProcess() || message->elevel >= ERROR)
        return;
    // Not before: the postmaster looks for "redo has begun", and then for "sessions may come in".  Woken too early it may miss the first
    // and throw the second away.  Then this server lets nobody in until its next start.
    // PerformWalRecovery() sets the replay position just before it sends the first signal, and logs nothing in between.
    if (!shared->node_latch && GetXLogReplayRecPtr(nullptr) != InvalidXLogRecPtr)
        SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
}

} // namespace pg_ha
