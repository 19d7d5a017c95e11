// SPDX-License-Identifier: PostgreSQL
//
// What the primary does for a member that is being rewound to it.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

void rewind_source_install(); // from _PG_init

// For hooks.cpp, which restores the query's receiver after the run.
void filter_file_list(QueryDesc *query);

// pg_rewind reads this server's files, so it needs a completed checkpoint on this server's timeline.
void hurry_checkpoint_for_rewind();

} // namespace pg_ha
