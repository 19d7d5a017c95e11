// SPDX-License-Identifier: PostgreSQL
//
// Moves the lists of replication slots between the heartbeats and shared memory (shared/slot_lists.hpp).
#pragma once

#include "core/status.hpp"
#include "driver/outside.hpp"

namespace pg_ha {

void tell_own_slots(Outside &own);
void publish_heard_slots(const Status &status);

} // namespace pg_ha
