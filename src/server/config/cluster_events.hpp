// SPDX-License-Identifier: PostgreSQL
//
// The view ha_cluster_events has the events of all data members. It must never leave a member out without a warning.
#pragma once

#include <string>

namespace pg_ha::config {

// This member's rows, for the member that a client asks.
std::string answer_events();

} // namespace pg_ha::config
