// SPDX-License-Identifier: PostgreSQL
#include "workers.hpp"

#include "compat.hpp"

extern "C" {
#include "postmaster/bgworker_internals.h"
}

namespace pg_ha {

namespace {

MissingWorkers workers_without_slot;

} // namespace

// RegisterBackgroundWorker() has no result. It puts a worker that it accepts at the head of its list.
void register_or_note_missing(BackgroundWorker *worker) {
    const void *head = BackgroundWorkerList.head.next;
    RegisterBackgroundWorker(worker);
    if (BackgroundWorkerList.head.next != head)
        return;
    MissingWorkers &missing = workers_without_slot;
    const size_t used = strlen(missing.names);
    snprintf(missing.names + used, sizeof(missing.names) - used, "%s\"%s\"", used == 0 ? "" : ", ", worker->bgw_name);
    missing.count++;
}

const MissingWorkers &missing_workers() { return workers_without_slot; }

void lift_transaction_timeout() {
    if (find_setting("transaction_timeout") != nullptr)
        SetConfigOption("transaction_timeout", "0", PGC_SUSET, PGC_S_OVERRIDE);
}

} // namespace pg_ha
