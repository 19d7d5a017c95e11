// SPDX-License-Identifier: PostgreSQL
//
// After a start, a member admits ordinary clients only once it has loaded the version that the primary has.
#pragma once

struct Port;

namespace pg_ha::config {

// In a session that has authenticated. It may wait for a second, and may raise a FATAL error.
void admit_client(const Port *port);

} // namespace pg_ha::config
