// SPDX-License-Identifier: PostgreSQL
//
// The one verdict on the cluster and on each member. SQL, pg_hactl, HTTP and the webhook only show it.
//
// A problem makes the cluster degraded. A warning of ha_health is named too, but the cluster would still fail over.
#pragma once

#include "core/status.hpp"
#include "driver/outside.hpp"
#include "shared/shmem.hpp"

namespace pg_ha {

// What only this member can know, for its heartbeats.
Troubles own_troubles();

// Completes a snapshot that fill_snapshot() has made of this status.
void fill_health(const Status &status, Snapshot *out);

} // namespace pg_ha
