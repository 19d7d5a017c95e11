// SPDX-License-Identifier: PostgreSQL
//
// A custom setting such as app.tenant is undefined until a session first sets it. Afterwards it reads as empty, even if
// the SET was local or rolled back. Policies tell the two apart, so the names are session state.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// Reports the new names. Returns false if there are too many to move.
bool report_custom_settings();

// Takes the session's list of routing::CustomSetting. The names of a pooled backend's earlier clients stay defined, and
// are reported once this session sets them too.
void replace_custom_settings(std::string_view names);

// Whether a message contains such a name of an earlier client.
bool names_foreign_setting(std::string_view message);

} // namespace pg_ha
