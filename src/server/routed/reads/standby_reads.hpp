// SPDX-License-Identifier: PostgreSQL
//
// The standby's backend of a session on the router's split port. It decides what is a read, and declines everything
// that writes, or that the primary might answer differently. The router then sends the request to the primary.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
bool is_error_of_declined_request(const ErrorData *error);
void decline_query_unless_read(QueryDesc *query);
void decline_function_unless_read(Oid function);
void run_reading_utility(UtilityCall &call);
void end_read_only_block(XactEvent event);
void after_caught_error(SubXactEvent event);

} // namespace pg_ha
