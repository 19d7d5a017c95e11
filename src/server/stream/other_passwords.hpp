// SPDX-License-Identifier: PostgreSQL
//
// The walreceiver's fallback while the replication password is being changed (driver/password_file.hpp).
#pragma once

#include "shared/compat.hpp"

namespace pg_ha {

// After a failed connection: tries the member's other passwords, as long as `still_wanted`. The accepted one becomes
// the first. Returns null if there is none, and leaves the first attempt's error in `request`.
WalReceiverConn *connect_with_other_password(walrcv_connect_fn connect, const ConnectRequest &request,
                                             const char *conninfo, bool (*still_wanted)());

} // namespace pg_ha
