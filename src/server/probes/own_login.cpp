// SPDX-License-Identifier: PostgreSQL
//
// Nothing here has a destructor. An error ends the worker.
#include "own_login.hpp"

#include "shared/damage.hpp"
#include "shared/shmem.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"

PGDLLEXPORT void pg_ha_own_login_main(Datum /*argument*/);
}

namespace pg_ha {

namespace {

constexpr long own_login_tick_ms = 500;

// Each failure is logged, so the interval doubles while the login fails.
constexpr uint64 own_login_interval_ns = UINT64CONST(1000000000);
constexpr uint64 own_login_interval_max_ns = 16 * own_login_interval_ns;

} // namespace

long schedule_own_login() {
    static BackgroundWorkerHandle *handle = nullptr;
    static uint64 started_ns = 0;
    static uint64 interval_ns = own_login_interval_ns;
    collect_worker(&handle);
    if (!logins_fail())
        interval_ns = own_login_interval_ns;
    LoginNames login;
    if (handle == nullptr && read_suspected_login(&login) && boot_now_ns() >= started_ns + interval_ns) {
        (void)start_worker("pg_ha login check", "pg_ha_own_login_main", &handle);
        started_ns = boot_now_ns();
        interval_ns = Min(2 * interval_ns, own_login_interval_max_ns);
    }
    return own_login_tick_ms;
}

} // namespace pg_ha

void pg_ha_own_login_main(Datum /*argument*/) {
    pqsignal(SIGTERM, die);
    BackgroundWorkerUnblockSignals();
    pg_ha::LoginNames login;
    if (!pg_ha::read_suspected_login(&login))
        return;
    pg_ha::begin_own_login();
    // A physical replication login has no database, and without one a worker can read no further catalog.
    const bool has_database = login.database[0] != '\0';
    BackgroundWorkerInitializeConnection(has_database ? login.database : nullptr, login.role, 0);
    if (!has_database)
        return;
    // A worker skips pg_hba.conf, whose rules may name a group.
    StartTransactionCommand();
    (void)is_member_of_role_nosuper(GetUserId(), ROLE_PG_MONITOR);
    CommitTransactionCommand();
}
