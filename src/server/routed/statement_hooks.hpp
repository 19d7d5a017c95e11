// SPDX-License-Identifier: PostgreSQL
//
// Observes what a routed session runs, at any depth of functions and triggers. Other sessions pass with one test.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

void statement_hooks_install();

// For hooks.cpp.
void before_routed_query(QueryDesc *query);
void after_start_of_routed_query(QueryDesc *query);
void before_end_of_routed_query(QueryDesc *query);
void run_routed_utility(UtilityCall &call);
void before_routed_access(ObjectAccessType access, Oid catalog, Oid object);
void before_routed_function(Oid function);
void at_routed_transaction_event(XactEvent event);

} // namespace pg_ha
