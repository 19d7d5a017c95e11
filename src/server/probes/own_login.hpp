// SPDX-License-Identifier: PostgreSQL
//
// When a client's login fails for a fault of the storage, a short-lived worker repeats it with the same role and
// database. Its result begins and ends the defect logins_fail. The standbys repeat a login that fails on the primary,
// so that the primary does not resign for a standby with the same damage.
#pragma once

namespace pg_ha {

// In the manager worker: starts that worker while logins fail. Returns the time until the next call, in ms.
long schedule_own_login();

} // namespace pg_ha
