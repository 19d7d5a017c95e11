// SPDX-License-Identifier: PostgreSQL
#include "session_role.hpp"

extern "C" {
#include "utils/acl.h"
}

namespace pg_ha {

namespace {

// The current user while the role is lost. No role can have this OID. It is part of the value of the setting "role", so
// PostgreSQL brings it back if a RESET ROLE rolls back.
constexpr Oid no_role = FirstUnpinnedObjectId - 1;

Oid lost_role = InvalidOid;
GucStringCheckHook check_of_role = nullptr;

// The result of PostgreSQL's hook begins with the role's OID.
bool check_lost_role(char ** /*name*/, void **extra, GucSource source) {
    char *none = pstrdup("none");
    if (!check_of_role(&none, extra, source))
        return false;
    *static_cast<Oid *>(*extra) = no_role;
    return true;
}

void set_role(const char *name) {
    (void)set_config_option("role", name, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, true, ERROR, false);
}

} // namespace

bool may_become(Oid user, Oid role) {
    return SearchSysCacheExists1(AUTHOID, ObjectIdGetDatum(role)) && member_can_set_role(user, role);
}

// Functions learn their caller from this setting, so a role in use has its present name there, and not the router's.
void restore_role(const char *name, Oid role) {
    if (strcmp(name, "none") == 0)
        return set_role(name);
    if (may_become(GetSessionUserId(), role))
        return set_role(GetUserNameFromId(role, false));
    static config_string *setting = as_text(find_setting("role"));
    lost_role = role;
    check_of_role = std::exchange(setting->check_hook, check_lost_role);
    set_role(name);
    setting->check_hook = check_of_role;
}

bool has_lost_role() { return GetOuterUserId() == no_role; }

Oid role_of_session() { return GetUserId() == no_role ? lost_role : GetUserId(); }

void fail_if_role_is_lost() {
    if (has_lost_role())
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("role \"%s\" of this session has been revoked or dropped",
                               GetConfigOption("role", false, false)),
                        errhint("Run RESET ROLE or SET ROLE.")));
}

} // namespace pg_ha
