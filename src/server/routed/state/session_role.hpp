// SPDX-License-Identifier: PostgreSQL
//
// A direct session keeps the role of its SET ROLE after that role has been renamed, revoked or dropped. No backend can
// know that an attached session has ever had a role, so it never grants one that the user may not set now. Such a
// session has a lost role instead: it continues, but its statements fail until it sets another role.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// Returns true if `user` may run SET ROLE for the role now. Needs a transaction.
bool may_become(Oid user, Oid role);

// Repeats a SET ROLE of `name`, which then meant `role`. Any error must end the session.
void restore_role(const char *name, Oid role);

bool has_lost_role();

// Returns the current user, or the lost role.
Oid role_of_session();

// Raises an error while the role is lost.
void fail_if_role_is_lost();

} // namespace pg_ha
