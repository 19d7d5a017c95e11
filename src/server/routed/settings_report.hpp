// SPDX-License-Identifier: PostgreSQL
//
// The routing::Settings that the router has of this backend's session. Each report is read from PostgreSQL after the
// transaction has ended, and never predicted.
#pragma once

#include "session_settings.hpp"

namespace pg_ha {

// Sends the settings if they have changed. The session must be idle. Returns false if they cannot move.
bool report_settings();

// Returns true if the settings would differ from the last report after that end of the open transaction.
bool settings_differ_after(Ending ending);

} // namespace pg_ha
