// SPDX-License-Identifier: PostgreSQL
//
// Yes or no: the questions of load balancers and container runtimes, with the paths, parameters and meanings that
// Patroni gave them, so that what asks a Patroni today can ask this server.
#pragma once

#include "request.hpp"
#include "view.hpp"

#include <optional>

namespace pg_ha {

// Nothing: the path asks something else, or nothing.
std::optional<bool> health(const HttpRequest &request, const HttpView &view);

// The codes of its defects, most serious first.
std::vector<std::string> defects_of(const MemberRow &member);

// By which a primary waits for this standby.  Quorum: for some of the set, so it may lack the newest commit.
enum class SyncKind { none,
                      quorum,
                      every };
SyncKind sync_kind(const HttpView &view, const MemberRow &member);

// "streaming", "in archive recovery" or "".
std::string replication_state(const HttpView &view);

} // namespace pg_ha
