// SPDX-License-Identifier: PostgreSQL
//
// A pool repeats a login without a new backend, but only after one of its backends has confirmed that nothing has
// changed on which PostgreSQL has based its decision. When in doubt, the login is not repeatable.
#pragma once

namespace pg_ha {

// The router can check only SCRAM and trust itself.
void note_login_method(bool router_can_check);

// Sends routing::Admitted. The session must be idle.
void report_admission();

} // namespace pg_ha
