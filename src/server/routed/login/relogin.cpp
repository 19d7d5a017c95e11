// SPDX-License-Identifier: PostgreSQL
//
// The conditions are those of InitializeSessionUserId() and CheckMyDatabase().
#include "relogin.hpp"

#include "login.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "storage/procarray.h"
#include "utils/syscache.h"
}

namespace pg_ha {

ReloginRules read_relogin_rules() {
    HeapTuple role_row = SearchSysCache1(AUTHOID, ObjectIdGetDatum(GetAuthenticatedUserId()));
    HeapTuple database_row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
    ReloginRules rules = {.is_refused = true};
    if (HeapTupleIsValid(role_row) && HeapTupleIsValid(database_row)) {
        const auto *role = reinterpret_cast<Form_pg_authid>(GETSTRUCT(role_row));
        const auto *database = reinterpret_cast<Form_pg_database>(GETSTRUCT(database_row));
        rules.is_refused = !database->datallowconn || !own_credentials_are_accepted();
        if (!role->rolsuper) {
            rules.role_limit = role->rolconnlimit;
            rules.database_limit = database->datconnlimit;
        }
    }
    for (HeapTuple row : {role_row, database_row})
        if (HeapTupleIsValid(row))
            ReleaseSysCache(row);
    return rules;
}

routing::Relogin predict_relogin(const ReloginRules &rules, bool has_expired, bool database_is_locked) {
    if (rules.is_refused || rules.role_limit == 0 || rules.database_limit == 0)
        return routing::Relogin::refused;
    // VALID UNTIL applies only to the password.
    if (has_expired && own_login_has_password())
        return routing::Relogin::refused;
    // The command may come from the group's only session, and then needs only the other backends to exit.
    if (database_is_locked)
        return routing::Relogin::over_limit;
    // Each count includes this backend, as it would include its successor.
    if (rules.role_limit > 0 && CountUserBackends(GetAuthenticatedUserId()) > rules.role_limit)
        return routing::Relogin::over_limit;
    if (rules.database_limit > 0 && CountDBConnections(MyDatabaseId) > rules.database_limit)
        return routing::Relogin::over_limit;
    return routing::Relogin::accepted;
}

} // namespace pg_ha
