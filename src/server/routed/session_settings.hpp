// SPDX-License-Identifier: PostgreSQL
//
// The settings that a session has set, however it did so: by SET, in a function, or through an extension.
#pragma once

#include "routed.hpp"

namespace pg_ha {

// Appends them as they will be once the current transaction has committed, as a list of routing::NamedValue.
// Returns false if one was left out because the session's user may not read it.
bool encode_session_settings(Buffer *values);

// Takes the body of a routing::Settings, and sets them with the session's own privileges. Needs a transaction.
void restore_settings(std::string_view body);

} // namespace pg_ha
