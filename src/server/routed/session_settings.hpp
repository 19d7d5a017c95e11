// SPDX-License-Identifier: PostgreSQL
//
// The settings that a session has set, however it did so: by SET, in a function, or through an extension.
#pragma once

#include "routed.hpp"

struct config_generic;

namespace pg_ha {

// Return a setting's value, and the one that RESET gives it, in the current memory context. Neither is rounded.
const char *current_text_of(config_generic *setting);
const char *reset_text_of(config_generic *setting);

// Needs a transaction.
bool role_may_set(Oid role, const config_generic *setting);

// How the open transaction ends. With `none`, the session is between transactions.
enum class Ending { none, commit, rollback };

// Appends them as they will be after that end, as lists of routing::NamedValue and routing::SettingRole in the order of
// their names. Returns false if one was left out because the session's user may not read it.
bool encode_session_settings(Ending ending, Buffer *values, Buffer *roles);

bool can_change_plans(const config_generic *setting);

// Returns a hash of the current values of such settings.
uint64 hash_of_plan_settings();

// True if restoring the session's settings needs a privilege.
bool has_privileged_settings();

// True if restore_settings() would have that privilege. Needs a transaction.
bool may_restore_settings();

// Replaces the settings by those in the body of a routing::Settings, with the session's own privileges. Needs a
// transaction, and any error must end the session.
void restore_settings(std::string_view body);

} // namespace pg_ha
