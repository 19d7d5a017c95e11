// SPDX-License-Identifier: PostgreSQL
//
// Each member remembers the names of the primary's replication slots, in a file that outlasts its restarts. A primary
// that remembers a slot, and has never had it, knows that the slot was lost. See docs/replication-slots.md.
#pragma once

#include "shared/logical_slots.hpp"

#include <set>

namespace pg_ha {

using SlotNames = std::set<std::string>;

// Returns the lost slots.
SlotNames remember_as_primary(const std::vector<UserSlot> &slots, const HeardSlots &heard);

// Returns all remembered slots.
const SlotNames &remember_as_standby(const std::vector<UserSlot> &slots, const HeardSlots &heard);

} // namespace pg_ha
