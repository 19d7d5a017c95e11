// SPDX-License-Identifier: PostgreSQL
#include "upgrade_hold.hpp"

#include "shared/compat.hpp"
#include "member/upgrade_marks.hpp"
#include "shared/refusal.hpp"
#include "shared/standing.hpp"

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers for a field that comes after those used here
#include "access/parallel.h"
#include "access/xact.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/procarray.h"
#include "utils/guc.h"
}

#include <csignal>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

// A waiting client occupies a connection slot, and should get the reason before its own timeout.
constexpr uint64 held_client_timeout_ns = UINT64CONST(3000000000);

bool is_held_for_upgrade() { return access(upgrade_hold_file, F_OK) == 0; }

bool is_held_worker() {
    return MyBackendType == B_BG_WORKER && strcmp(MyBgworkerEntry->bgw_library_name, "pg_ha") != 0 &&
           has_duties_of_source();
}

bool must_wait_for_database() { return is_held_for_upgrade() || is_held_worker(); }

void refuse_held_client() {
    ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                    errmsg("sessions are not accepted now: a major upgrade is in progress"),
                    errhint("If \"pg_hactl upgrade\" was interrupted, run it again.")));
}

} // namespace

// Clients wait at several points of their login, and must leave connection slots for the upgrade itself.
void limit_held_clients(const Port *port, int status) {
    if (status == STATUS_OK && MyBackendType == B_BACKEND && is_held_for_upgrade() &&
        (port->application_name == nullptr || strcmp(port->application_name, upgrade_application_name) != 0) &&
        CountDBConnections(InvalidOid) > MaxConnections / 2)
        refuse_held_client();
}

// PostgreSQL has no hook for all processes that open a database, but each ends InitPostgres() with a commit.
[[gnu::hot]] void wait_for_upgrade(XactEvent event) {
    static bool has_passed = false;
    if (event != XACT_EVENT_PRE_COMMIT || !OidIsValid(MyDatabaseId) || std::exchange(has_passed, true) ||
        IsParallelWorker() || !must_wait_for_database())
        return;
    const bool is_client = MyProcPort != nullptr;
    if (is_client && strcmp(application_name, upgrade_application_name) == 0 && superuser())
        return;
    // A worker's own handler may only set a flag for its main loop, and would block a shutdown.
    struct sigaction own_handler = {};
    sigaction(SIGTERM, nullptr, &own_handler);
    struct sigaction terminate = {};
    terminate.sa_handler = die_by_signal;
    sigaction(SIGTERM, &terminate, nullptr);
    for (const uint64 deadline = boot_now_ns() + held_client_timeout_ns; must_wait_for_database(); nap())
        if (is_client && boot_now_ns() >= deadline)
            refuse_held_client();
    sigaction(SIGTERM, &own_handler, nullptr);
}

} // namespace pg_ha
