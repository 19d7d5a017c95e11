// SPDX-License-Identifier: PostgreSQL
//
// Each wait for a primary ends with its term. The kernel of a frozen primary still answers keepalives, so no timeout
// would end a copy from it. The member's voter writes each new term to the state file.
#pragma once

#include "os/interruption.hpp"

#include <string>

namespace pg_ha::rejoin {

// Interrupts the waits in the caller's scope once the member knows a later term than it does now.
[[nodiscard]] os::Interruption watch_term(const std::string &state_directory);

} // namespace pg_ha::rejoin
