// SPDX-License-Identifier: PostgreSQL
#include "workers.hpp"

#include "compat.hpp"

extern "C" {
#include "postmaster/bgworker_internals.h"
#include "postmaster/interrupt.h"
}

namespace pg_ha {

namespace {

MissingWorkers workers_without_slot;

} // namespace

BackgroundWorker describe_worker(const char *name, const char *function) {
    BackgroundWorker worker = {};
    strlcpy(worker.bgw_name, name, BGW_MAXLEN);
    strlcpy(worker.bgw_type, name, BGW_MAXLEN);
    strlcpy(worker.bgw_library_name, "pg_ha", BGW_MAXLEN);
    strlcpy(worker.bgw_function_name, function, BGW_MAXLEN);
    worker.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
    worker.bgw_start_time = BgWorkerStart_ConsistentState;
    return worker;
}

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

bool start_worker(const char *name, const char *function, BackgroundWorkerHandle **handle, int notify_pid) {
    BackgroundWorker worker = describe_worker(name, function);
    worker.bgw_restart_time = BGW_NEVER_RESTART;
    worker.bgw_notify_pid = notify_pid;
    return RegisterDynamicBackgroundWorker(&worker, handle);
}

bool collect_worker(BackgroundWorkerHandle **handle) {
    if (pid_t pid = 0; *handle == nullptr || GetBackgroundWorkerPid(*handle, &pid) != BGWH_STOPPED)
        return false;
    pfree(*handle);
    *handle = nullptr;
    return true;
}

void accept_worker_signals() {
    pqsignal(SIGHUP, SignalHandlerForConfigReload);
    pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
    BackgroundWorkerUnblockSignals();
}

bool reload_if_requested() {
    if (!ConfigReloadPending)
        return false;
    ConfigReloadPending = false;
    ProcessConfigFile(PGC_SIGHUP);
    return true;
}

void lift_transaction_timeout() {
    if (find_setting("transaction_timeout") != nullptr)
        SetConfigOption("transaction_timeout", "0", PGC_SUSET, PGC_S_OVERRIDE);
}

} // namespace pg_ha
