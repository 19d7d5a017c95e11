// SPDX-License-Identifier: PostgreSQL
//
// Nothing here has a destructor. An error ends the worker.
#include "own_login.hpp"

#include "shared/damage.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"

PGDLLEXPORT void pg_ha_own_login_main(Datum /*argument*/);
}

#include <utility>

namespace pg_ha {

namespace {

constexpr long own_login_tick_ms = 500;
constexpr uint64 own_login_interval_ns = UINT64CONST(2000000000);

// Returns null if no worker slot is free.
BackgroundWorkerHandle *start_own_login() {
    BackgroundWorker worker = {};
    strlcpy(worker.bgw_name, "pg_ha login check", BGW_MAXLEN);
    strlcpy(worker.bgw_type, "pg_ha login check", BGW_MAXLEN);
    strlcpy(worker.bgw_library_name, "pg_ha", BGW_MAXLEN);
    strlcpy(worker.bgw_function_name, "pg_ha_own_login_main", BGW_MAXLEN);
    worker.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
    worker.bgw_start_time = BgWorkerStart_ConsistentState;
    worker.bgw_restart_time = BGW_NEVER_RESTART;
    BackgroundWorkerHandle *handle = nullptr;
    return RegisterDynamicBackgroundWorker(&worker, &handle) ? handle : nullptr;
}

} // namespace

long schedule_own_login() {
    static BackgroundWorkerHandle *handle = nullptr;
    static uint64 due_ns = 0;
    if (pid_t pid = 0; handle != nullptr && GetBackgroundWorkerPid(handle, &pid) == BGWH_STOPPED)
        pfree(std::exchange(handle, nullptr));
    if (handle == nullptr && client_logins_fail() && boot_now_ns() >= due_ns) {
        handle = start_own_login();
        due_ns = boot_now_ns() + own_login_interval_ns;
    }
    return own_login_tick_ms;
}

} // namespace pg_ha

void pg_ha_own_login_main(Datum /*argument*/) {
    pqsignal(SIGTERM, die);
    BackgroundWorkerUnblockSignals();
    pg_ha::begin_own_login();
    BackgroundWorkerInitializeConnection("template0", nullptr, BGWORKER_BYPASS_ALLOWCONN);
    // A worker without a role reads no role, but a client's login finds one by its name and by its OID.
    StartTransactionCommand();
    (void)get_role_oid(GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false), false);
    CommitTransactionCommand();
}
