// SPDX-License-Identifier: PostgreSQL
//
// The readiness checks (docs/health.md) test what only the next failover or start would need. A short-lived worker runs
// them, so they may block and fail.
//
// Must never take a timeout or an overloaded server for a failed check. At most, the check has no result.
#pragma once

namespace pg_ha::readiness {

// From _PG_init.
void define_setting();
void install();

// In the manager worker: starts the worker when a check is due. Returns the time until the next call, in ms.
long schedule_checks();

} // namespace pg_ha::readiness
