// SPDX-License-Identifier: PostgreSQL
//
// The archiver of a server that is to become a standby.  See archiver.cpp.
#pragma once

namespace pg_ha {

// Node worker.  Tells it to begin no other file.  False: it is still copying one.
bool archiver_is_done();

// Node worker of a primary.  True: its archiver is still to come, and archiver_is_done() cannot stop it yet.
bool archiver_is_missing();

} // namespace pg_ha
