// SPDX-License-Identifier: PostgreSQL
//
// The manager worker's look at the process of a check.
#pragma once

#include "check_deadline.hpp"

namespace pg_ha {

// `pid` is 0 if the worker has not started yet.
bool check_hangs(CheckProgress &progress, pid_t pid);

} // namespace pg_ha
