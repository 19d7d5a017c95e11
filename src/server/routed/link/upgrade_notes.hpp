// SPDX-License-Identifier: PostgreSQL
//
// Carries routed sessions across a major upgrade, after which the old WAL and its commit marks cannot be read. Each
// backend that the upgrade stops leaves a note with its last marked request. A missing note never proves anything.
#pragma once

#include "routing/messages.hpp"

#include <optional>

namespace pg_ha {

// For hooks.cpp.
void register_upgrade_note();

// Before each commit mark of this backend.
void note_marked_request(std::uint64_t request);

// The verdict on that connection's requests from `first_request` on, if an upgrade has stopped its backend.
std::optional<routing::Verdict> verdict_before_upgrade(const routing::ConnectionId &connection,
                                                       std::uint64_t first_request);

// True if an upgrade has ended that run of a server, and so has kept even its asynchronous commits.
bool was_stopped_by_upgrade(std::uint64_t server_start);

} // namespace pg_ha
