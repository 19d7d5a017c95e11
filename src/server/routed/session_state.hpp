// SPDX-License-Identifier: PostgreSQL
//
// The one list of the kinds of session state. With each ReadyForQuery the backend reports what has changed, so that the
// router knows it after a crash. No state of a pooled backend's client may ever reach the next client.
#pragma once

#include "routed/internals/setting_values.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

// Whether the next report could differ from the last one, after that end of the open transaction.
bool session_state_changes(Ending ending);

void report_session_state(bool idle);

// The session must be idle, and any error must end it.
void restore_session_state(const routing::Attach &attach);

} // namespace pg_ha
