// SPDX-License-Identifier: PostgreSQL
//
// The cluster-wide configuration (docs/configuration.md): what the rest of the server calls.
#pragma once

#include "shared/shmem.hpp"
#include "shared/hook_arguments.hpp"

#include <array>

namespace pg_ha::config {

// From _PG_init, in this order. If install_in_trial() returns true, this is a trial start and needs no more of pg_ha.
void define_setting();
bool install_in_trial();
void prepare_fallback(); // if this start fails, the settings of the last good start are restored

// For hooks.cpp.
void request_state();
void create_state();
void after_authentication(Port *port, int status);
void around_utility(UtilityCall &call);
void before_drop(ObjectAccessType access, Oid catalog, Oid object);
void at_transaction_end(XactEvent event);

// Other work that needs the database postgres. The worker runs while `is_wanted`, and calls `step` every 50 ms outside
// a transaction. `step` must not wait.
struct Guest {
    bool (*is_wanted)();
    void (*step)();
};
void share_worker(const std::array<Guest, 2> &all); // from _PG_init, once

// In the manager worker: starts the config worker when it is needed. Returns the time until the next call, in ms.
long keep_worker();

// Raises an ERROR unless this member would start with its files as they are now. In a client's session.
void require_startable();

// The row of ha_health. Returns false while the feature is unused. It may raise.
bool read_drift(HealthRow *row);

// The row of ha_health for a failed update of an extension that is older than 1.6. Returns false if there is none.
bool read_update_failure(HealthRow *row);

} // namespace pg_ha::config
