// SPDX-License-Identifier: PostgreSQL
//
// The node worker's part in authorized requests: it copies their digests between shared memory and the heartbeats.
#pragma once

#include "core/status.hpp"
#include "driver/request_digest.hpp"

#include <vector>

namespace pg_ha {

// What superusers have authorized on this member, unless it has expired.
std::vector<RequestDigest> own_authorizations();

// Shows the sessions what the other data members advertise. A witness and a node outside the cluster authorize nothing.
void publish_received_authorizations(const Status &status);

} // namespace pg_ha
