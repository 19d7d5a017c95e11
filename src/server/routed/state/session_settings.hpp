// SPDX-License-Identifier: PostgreSQL
//
// The settings that a session has set, however it did so: by SET, in a function, or through an extension. Each
// report of them is read from PostgreSQL after the transaction has ended, and never predicted.
#pragma once

#include "routed/internals/setting_values.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

bool can_change_plans(const config_generic *setting);

// Returns a hash of the current values of such settings.
uint64 hash_of_plan_settings();

// Replaces the settings by those in the body of a routing::Settings, with the session's own privileges. Any error must
// end the session.
void restore_settings(std::string_view body);

// Sends the settings if they have changed. The session must be idle. Returns false if they cannot move.
bool report_settings();
uint64 count_settings_reports();

// Returns true if the settings would differ from the last report after that end of the open transaction.
bool settings_differ_after(Ending ending);

// Returns the body of a routing::Settings if the backend's own settings differ from it, and otherwise nothing.
std::string_view settings_to_restore(std::string_view body);

} // namespace pg_ha
