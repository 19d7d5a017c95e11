// SPDX-License-Identifier: PostgreSQL
//
// The first checkpoint after a promotion. Manager worker.
#pragma once

namespace pg_ha {

// Returns the milliseconds until the next call is due.
long pace_first_checkpoint();

} // namespace pg_ha
