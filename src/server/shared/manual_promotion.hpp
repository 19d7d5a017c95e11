// SPDX-License-Identifier: PostgreSQL
//
// The hint for an operator who tries to promote a member with PostgreSQL's own means, in SQL or by a file.
#pragma once

namespace pg_ha {

inline constexpr char manual_promotion_hint[] =
    "Run ha_switchover() on the primary. If the primary is permanently lost and no other is elected, "
    "run ha_failover() on this server.";

} // namespace pg_ha
