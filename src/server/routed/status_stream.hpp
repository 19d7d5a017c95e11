// SPDX-License-Identifier: PostgreSQL
//
// The status connection, from which a router learns the members and their roles. It needs no login, and takes no slot
// of max_connections. Like any connection that does not authenticate, it ends at authentication_timeout.
#pragma once

namespace pg_ha {

[[noreturn]] void stream_status();

} // namespace pg_ha
