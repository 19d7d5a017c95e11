// SPDX-License-Identifier: PostgreSQL
//
// Each wait for a primary ends when it has a successor. The kernel of a frozen primary still answers keepalives, so no
// timeout would end a copy from it. The member's voter writes each new primary to the state file.
#pragma once

#include "os/interruption.hpp"

#include <string>

namespace pg_ha::rejoin {

// Interrupts the waits in the caller's scope once another member than `source` is the primary of a later term.
// If the source itself is elected again, it has restarted, which has ended its connections.
[[nodiscard]] os::Interruption watch_term(const std::string &state_directory, const std::string &source);

} // namespace pg_ha::rejoin
