// SPDX-License-Identifier: PostgreSQL
//
// WAL positions as routers carry them from one server to the next.
#pragma once

#include "routing/messages.hpp"
#include "session/token.hpp"
#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void publish_commit(XactEvent event);
void publish_prepared_commit(UtilityCall &call);

routing::Position current_position(); // flushed on a primary, replayed on a standby

// Whether this server's history has the WAL up to there.
Place place_of(const routing::Position &position);

// These send only what has changed. The last one is for each ReadyForQuery.
void report_seen();
void report_position(const routing::Position &position);
void report_positions();

} // namespace pg_ha
