// SPDX-License-Identifier: PostgreSQL
//
// The settings that a session has set, however it did so: by SET, in a function, or through an extension.
#pragma once

#include "routed/internals/setting_values.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

// Appends them as they will be after that end of the transaction, as lists of routing::NamedValue and
// routing::SettingRole in the order of their names. Returns false if one was left out because the session's user may
// not read it.
bool encode_session_settings(Ending ending, Buffer *values, Buffer *roles);

bool can_change_plans(const config_generic *setting);

// Returns a hash of the current values of such settings.
uint64 hash_of_plan_settings();

// True if restoring the session's settings needs a privilege.
bool has_privileged_settings();

// True if restore_settings() would have that privilege. Needs a transaction.
bool may_restore_settings();

// Replaces the settings by those in the body of a routing::Settings, with the session's own privileges. Any error must
// end the session.
void restore_settings(std::string_view body);

} // namespace pg_ha
