// SPDX-License-Identifier: PostgreSQL
//
// Tries each requirement with PostgreSQL's own code.
//
// Must never let a library harm the server. The trial runs in children that cannot write to shared memory, and that
// have no transaction, so they can neither run a user's function nor hold back WAL replay.
#pragma once

namespace pg_ha {

// In the scanner, outside a transaction: tries the list of Shared::scanner, and writes Shared::schema. It may throw.
void try_requirements();

} // namespace pg_ha
