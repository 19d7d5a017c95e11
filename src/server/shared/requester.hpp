// SPDX-License-Identifier: PostgreSQL
//
// The user whom logs and histories name for a change.
#pragma once

namespace pg_ha {

// The session user, or "postgres on db2" while the session runs a request that was authorized on db2.
// May raise an ERROR.
const char *requesting_user();

// `description` must stay valid until the next call. Null: the request is over.
void set_requesting_user(const char *description);

} // namespace pg_ha
