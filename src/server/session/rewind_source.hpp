// SPDX-License-Identifier: PostgreSQL
//
// What the primary does for a member that is being rewound to it.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

void rewind_source_install(); // from _PG_init

// For hooks.cpp, which restores the query's receiver after the run.
void filter_file_list(QueryDesc *query);

} // namespace pg_ha
