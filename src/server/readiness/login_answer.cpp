// SPDX-License-Identifier: PostgreSQL
#include "login_answer.hpp"

#include "shared/compat.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "libpq/auth.h"
#include "libpq/libpq.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "utils/syscache.h"
}

#include <utility>

namespace pg_ha::readiness {

namespace {

// PostgreSQL checks these attributes after the authentication. In doubt, it gets to decide.
bool surely_may_replicate(const char *name) {
    HeapTuple row = SearchSysCache1(AUTHNAME, CStringGetDatum(name));
    if (!HeapTupleIsValid(row))
        return false;
    const auto *role = reinterpret_cast<Form_pg_authid>(GETSTRUCT(row));
    const bool may = role->rolcanlogin && (role->rolsuper || (role->rolreplication && role->rolconnlimit < 0));
    ReleaseSysCache(row);
    return may;
}

} // namespace

void answer_test_login(Port *port, int status) {
    if (status == STATUS_OK && am_walsender && !am_db_walsender && port->application_name != nullptr &&
        strcmp(port->application_name, test_login_name) == 0 && surely_may_replicate(port->user_name)) {
        constexpr char authentication_ok[4] = {};
        pq_putmessage('R', authentication_ok, sizeof(authentication_ok));
        pq_putmessage('Z', "I", 1);
        pq_flush();
        proc_exit(0);
    }
}

} // namespace pg_ha::readiness
