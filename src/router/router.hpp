// SPDX-License-Identifier: PostgreSQL
//
// The router as a whole: its ports and clients, in one thread.
#pragma once

#include "options.hpp"

namespace pg_ha::router {

// Returns after SIGTERM or SIGINT. Throws UsageError for unusable files, and std::runtime_error for other failures.
void run_router(Options options);

} // namespace pg_ha::router
