// SPDX-License-Identifier: PostgreSQL
//
// After a crash of one of its processes PostgreSQL starts no worker before it is consistent, and has to replay all WAL
// since the last checkpoint for that.  For so long health checks would hear nothing, and the others would hold this
// server for gone.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void ask_for_workers(const ErrorData *message);

} // namespace pg_ha
