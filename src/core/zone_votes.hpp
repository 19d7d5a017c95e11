// SPDX-License-Identifier: PostgreSQL
//
// Of an even number of members, one does not vote. That is a witness, unless only the witness's vote lets the cluster
// survive the loss of any one zone. It must never take a server's vote while another member is missing.
#pragma once

#include "membership.hpp"

namespace pg_ha {

// Returns the server that leaves its vote to a witness, or none. It is never the primary.
NodeId server_without_vote(const Configuration &current, const MembershipFacts &facts);

} // namespace pg_ha
