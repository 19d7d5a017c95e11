// SPDX-License-Identifier: PostgreSQL
//
// The one place that installs PostgreSQL's hooks and transaction callbacks, and that orders their callees.
#pragma once

namespace pg_ha {

// From _PG_init, before anything that can fail: a restart in place reports the first error of the start.
void install_hooks();

} // namespace pg_ha
