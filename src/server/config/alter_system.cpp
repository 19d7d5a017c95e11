// SPDX-License-Identifier: PostgreSQL
#include "alter_system.hpp"

#include "shared/compat.hpp"

namespace pg_ha::config {

void run_alter_system(AlterSystemStmt *statement) {
#if PG_VERSION_NUM >= 170000
    const bool was_allowed = AllowAlterSystem;
    allow_alter_system_here();
    PG_TRY();
    { AlterSystemSetConfigFile(statement); }
    PG_FINALLY();
    { AllowAlterSystem = was_allowed; }
    PG_END_TRY();
#else
    AlterSystemSetConfigFile(statement);
#endif
}

} // namespace pg_ha::config
