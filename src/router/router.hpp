// SPDX-License-Identifier: PostgreSQL
//
// The router as a whole: its ports and clients, and its reload, update and shutdown.
#pragma once

#include "router/options/options.hpp"

namespace pg_ha::router {

// Returns after SIGTERM or SIGINT. Throws UsageError for unusable files, and std::runtime_error for other failures.
// A reload parses the arguments again.
void run_router(const Options &options, const std::vector<std::string> &arguments);

} // namespace pg_ha::router
