// SPDX-License-Identifier: PostgreSQL
//
// ALTER ROLE and ALTER DATABASE change the defaults of new sessions only. So a session's later backends replace the
// defaults of their own login by those of its first one. A default that the user may not set stays as the
// administrator has it now.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// For a later backend, before PostgreSQL applies the defaults.
void remember_server_values();

// Returns a list of routing::DefaultValue, which lasts as long as the backend.
std::string_view login_defaults();

// Only the first call in a backend has an effect. It needs a transaction, and all settings reset.
void restore_login_defaults(std::string_view defaults);

// Returns routing::Mobility::configuration.
uint64 hash_of_configuration();

} // namespace pg_ha
