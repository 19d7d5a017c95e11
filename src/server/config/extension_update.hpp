// SPDX-License-Identifier: PostgreSQL
//
// The migration of the extension's SQL. Data of any release can start with this library, but pg_hactl needs the SQL of
// 1.6. So each new primary updates an older extension in the database postgres to 1.6, which every member can serve.
// It must never update further: that would close the way back to release 1.6.
#pragma once

namespace pg_ha::config {

// Whether this server is a primary that has not yet found the extension absent, or at 1.6 or later.
bool extension_awaits_check();

// In the config worker, outside a transaction. It gives way to any lock of a user, and tries again in a later call.
void update_old_extension();

} // namespace pg_ha::config
