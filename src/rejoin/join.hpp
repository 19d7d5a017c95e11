// SPDX-License-Identifier: PostgreSQL
//
// What ha_join() adds to a re-clone. It must never replace a server that has user data, nor remove the old server.
#pragma once

#include "driver/rejoin_journal.hpp"

namespace pg_ha::rejoin {

// Throws std::runtime_error if the stopped server has anything that ha_join() did not see.
void require_unchanged_server(const RejoinJournal &journal);

// After swap_clone(): sets the old server aside, and writes the member's files. It can be interrupted and repeated.
void finish_join(const RejoinJournal &journal);

} // namespace pg_ha::rejoin
