// SPDX-License-Identifier: PostgreSQL
#include "session_role.hpp"

#include "shared/compat.hpp"

extern "C" {
#include "access/transam.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/syscache.h"
}

#include <utility>

namespace pg_ha {

namespace {

// The current user while the role is lost. No role can have this OID. It is part of the value of the setting "role", so
// PostgreSQL brings it back if a RESET ROLE rolls back.
constexpr Oid no_role = FirstUnpinnedObjectId - 1;

Oid restored_role = InvalidOid;
GucStringCheckHook check_of_role = nullptr;

// PostgreSQL's hook checks the role under its present name. Its result begins with the role's OID.
bool check_restored_role(char ** /*name*/, void **extra, GucSource source) {
    const bool is_lost = !may_become(GetSessionUserId(), restored_role);
    char *name = is_lost ? pstrdup("none") : GetUserNameFromId(restored_role, false);
    if (!check_of_role(&name, extra, source))
        return false;
    if (is_lost)
        *static_cast<Oid *>(*extra) = no_role;
    return true;
}

} // namespace

bool may_become(Oid user, Oid role) {
    if (!SearchSysCacheExists1(AUTHOID, ObjectIdGetDatum(role)))
        return false;
#if PG_VERSION_NUM >= 160000
    return member_can_set_role(user, role);
#else
    return is_member_of_role(user, role);
#endif
}

void restore_role(const char *name, Oid role) {
    static config_string *setting = as_text(find_setting("role"));
    restored_role = role;
    check_of_role = setting->check_hook;
    if (strcmp(name, "none") != 0)
        setting->check_hook = check_restored_role;
    (void)set_config_option("role", name, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, true, ERROR, false);
    setting->check_hook = check_of_role;
}

Oid role_of_session() { return GetUserId() == no_role ? restored_role : GetUserId(); }

void fail_if_role_is_lost() {
    if (GetOuterUserId() == no_role)
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("role \"%s\" of this session has been revoked or dropped",
                               GetConfigOption("role", false, false)),
                        errhint("Run RESET ROLE or SET ROLE.")));
}

} // namespace pg_ha
