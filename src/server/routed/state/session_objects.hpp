// SPDX-License-Identifier: PostgreSQL
//
// Asks PostgreSQL for the session's temporary objects, held cursors and channels of LISTEN.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// The session must be idle. The second reads the catalog only if it may have changed since the last call.
bool has_temporary_objects();
bool has_new_temporary_objects();

void note_held_cursor(const char *name);
bool has_held_cursors();

// The first records the channels as a list of routing::ListenedChannel, and returns whether there are any.
bool note_channels();
std::string_view listened_channels();

} // namespace pg_ha
