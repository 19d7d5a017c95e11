// SPDX-License-Identifier: PostgreSQL
//
// Which new sessions this server takes.  See admission.cpp.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

void admission_install(); // from _PG_init

// For hooks.cpp.
void admission_at_transaction_event(XactEvent event);
void admission_at_login(Port *port, int status);

// True if no login would be refused or made read-only now, and this one was not.
bool admission_is_open();
// Before a statement of a writable server: a session that was let in without a lease may write once there is one.
void admission_lease_is_back();
// Before a statement on a standby: ends a session that would not be let in any more, since an operator has fenced this member.
void admission_end_if_fenced(bool is_query);

} // namespace pg_ha
