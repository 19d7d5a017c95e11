// SPDX-License-Identifier: PostgreSQL
//
// Finds the unlogged tables. A member always starts as a standby, so even a clean restart empties them, which plain
// PostgreSQL would not do. A database that cannot be queried must never make a command fail.
#pragma once

#include "client/session.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

// Returns names such as "shop: public.carts". A database that may have some, but cannot be queried, has an entry that
// says so. A standby has the same catalogs and init forks, so `server` may be any member.
std::vector<std::string> unlogged_tables(Session &server);

// Returns a sentence that names the first of these tables, or an empty string.
std::string unlogged_warning(const std::vector<std::string> &tables);

void warn_of_unlogged_tables(Session &server);

// Throws Failure if an unlogged table may have rows. Only a primary can show that one is empty.
void require_no_unlogged_rows(Session &server);

} // namespace pg_ha::cli
