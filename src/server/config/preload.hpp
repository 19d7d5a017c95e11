// SPDX-License-Identifier: PostgreSQL
//
// Keeps pg_ha in a member's shared_preload_libraries.
#pragma once

#include "content.hpp"

struct VariableSetStmt;

namespace pg_ha::config {

// The entries of a value of shared_preload_libraries, as the postmaster splits it.
Fields library_entries(std::string value);

// "pg_ha" for "$libdir/pg_ha.so".
std::string library_name(const std::string &entry);

// Throws a Refusal if the next start would not load pg_ha after this ALTER SYSTEM.
void keep_library_preloaded(VariableSetStmt *change);

} // namespace pg_ha::config
