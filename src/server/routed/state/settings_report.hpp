// SPDX-License-Identifier: PostgreSQL
//
// The routing::Settings that the router has of this backend's session. Each report is read from PostgreSQL after the
// transaction has ended, and never predicted.
#pragma once

#include "routed/internals/setting_values.hpp"

namespace pg_ha {

// Sends the settings if they have changed. The session must be idle. Returns false if they cannot move.
bool report_settings();
uint64 count_settings_reports();

// Returns true if the settings would differ from the last report after that end of the open transaction.
bool settings_differ_after(Ending ending);

// Returns the body of a routing::Settings if the backend's own settings differ from it, and otherwise nothing. A router
// of release 1.3 gives no body, and relies on the last report.
std::string_view settings_to_restore(std::string_view body);

} // namespace pg_ha
