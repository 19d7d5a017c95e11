// SPDX-License-Identifier: PostgreSQL
//
// Keeps every process out of the databases until "pg_hactl upgrade" admits clients. Even a reader or autovacuum can
// change a page, and the old version could then no longer use the file. WAL streaming needs no database, and goes on.
// Background workers, such as those of subscriptions, also wait for the end of a forced promotion.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void limit_held_clients(const Port *port, int status);
void wait_for_upgrade(XactEvent event);

} // namespace pg_ha
