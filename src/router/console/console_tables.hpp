// SPDX-License-Identifier: PostgreSQL
//
// The results of the console's SHOW commands. Their columns are those of PgBouncer 1.24, which agents read by name.
#pragma once

#include <string>

namespace pg_ha::router {

struct ClientContext;

// Takes a name in upper case. Returns false if there is no such table.
bool put_console_table(std::string &out, const ClientContext &context, const std::string &name);

} // namespace pg_ha::router
