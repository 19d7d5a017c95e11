// SPDX-License-Identifier: PostgreSQL
//
// Unless pg_ha.router_key_file is set, the router key follows the cluster secret. So all members have the same key
// without a further file to copy, and "pg_hactl rotate" replaces both.
#pragma once

#include "net/credentials.hpp"

namespace pg_ha {

// A failure is logged. It keeps only routers with a key from logging in.
void update_router_key_file(const ClusterSecret &secret);

} // namespace pg_ha
