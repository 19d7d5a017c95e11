// SPDX-License-Identifier: PostgreSQL
//
// A standby that may be promoted keeps the primary's working set in the kernel's cache. The process "pg_ha cache" does
// that. It is a child of the events worker, so it takes no slot of max_worker_processes, and nothing waits for it.
#pragma once

#include <cmath>

namespace pg_ha::cache {

// pg_ha.warm_timeout, in seconds.
extern int switchover_timeout_s;

// From _PG_init.
void define_settings();

// For ha_resources. Both values are NAN on a server that does not warm its cache. Until the first measurement, only
// the ratio is.
struct Warmth {
    double ratio = NAN;
    double pending_bytes = NAN;
};

// In the events worker: starts or ends the child, and returns its last report. Throws std::system_error.
Warmth keep_warm();

} // namespace pg_ha::cache
