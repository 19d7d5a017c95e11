// SPDX-License-Identifier: PostgreSQL
//
// The first exchange with a router, after the startup packet and before pg_hba.conf is consulted. The peer is not
// authenticated, and the process may exit at any moment, so nothing here takes a lock.
#pragma once

#include <string_view>

namespace pg_ha {

// Takes the body of NegotiateProtocolVersion, which lists the startup options that PostgreSQL does not know. Returns
// false if the peer is no router. Exits after a request for the status or for a cancellation.
bool accept_router(std::string_view negotiation);

// Must be called before anything is written to the socket. See hide_tls_of_router().
void restore_tls_of_router();

} // namespace pg_ha
