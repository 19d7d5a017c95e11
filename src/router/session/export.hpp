// SPDX-License-Identifier: PostgreSQL
//
// An idle session as bytes, for a router that takes its client over. That router may be of another release, so these
// records follow the rules of routing/encoding.hpp.
#pragma once

#include "session.hpp"

namespace pg_ha::router {

// Returns all of an idle session that can move, including its credentials.
std::optional<std::string> export_session(const SessionCore &core);

// The session has no backend until its next request. Returns null if the bytes are unreadable.
std::unique_ptr<Session> import_session(std::string_view bytes, Counters &counters);

} // namespace pg_ha::router
