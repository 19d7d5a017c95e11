// SPDX-License-Identifier: PostgreSQL
//
// When clients' logins fail, a short-lived worker logs in to template0, which no client uses. Its result tells a fault
// of the whole server from one of a database or a role, and it ends the defect logins_fail without any client.
#pragma once

namespace pg_ha {

// In the manager worker: starts that worker while logins fail. Returns the time until the next call, in ms.
long schedule_own_login();

} // namespace pg_ha
