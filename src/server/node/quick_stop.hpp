// SPDX-License-Identifier: PostgreSQL
//
// The end of a fast shutdown on a primary that another server will replace. Node worker, after it has resigned.
#pragma once

namespace pg_ha {

// Sends all WAL to the standbys, and ends the server without a shutdown checkpoint.
[[noreturn]] void stop_without_checkpoint();

} // namespace pg_ha
