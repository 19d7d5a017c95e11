// SPDX-License-Identifier: PostgreSQL
//
// Runs pg_ha's own ALTER SYSTEM although allow_alter_system is off. The session must never keep that permission.
#pragma once

struct AlterSystemStmt;

namespace pg_ha::config {

// It may raise.
void run_alter_system(AlterSystemStmt *statement);

} // namespace pg_ha::config
