// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.removal_timeout in the node worker: carries out what driver/lost_members.hpp decides.
#pragma once

#include "driver/driver.hpp"
#include "driver/lost_members.hpp"

namespace pg_ha {

// From _PG_init.
void define_removal_timeout();

// Starts a removal that is due, and adds to `status` what will happen to each lost member. Returns the events to write.
std::vector<RemovalPlan::Notice> remove_lost_members(Driver &driver, Status &status, Instant now);

} // namespace pg_ha
