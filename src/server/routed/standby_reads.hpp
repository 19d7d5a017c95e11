// SPDX-License-Identifier: PostgreSQL
//
// The standby's backend of a session on the router's split port. It decides what is a read, and declines everything
// that writes, or that the primary might answer differently. The router then sends the request to the primary.
#pragma once

namespace pg_ha {

void standby_reads_install();

} // namespace pg_ha
