// SPDX-License-Identifier: PostgreSQL
//
// No object here has a destructor.
#include "following_setting.hpp"

#include "driver/following.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"
}

namespace pg_ha {

namespace {

constexpr uint64 site_report_lifetime_ns = UINT64CONST(3000000000);

// A walsender shows a setting in a transaction, too.
const char *show_following() {
    static SiteText text;
    if (!is_follower())
        return "";
    if (!IsTransactionState() || !(has_privs_of_role(GetUserId(), ROLE_PG_MONITOR) || has_rolreplication(GetUserId())))
        return R"({"problems":["this role is not a member of pg_monitor"]})";
    if (shared->following.read(&text) == 0 || boot_now_ns() > text.taken_ns + site_report_lifetime_ns)
        return R"({"problems":["the node worker does not report; the server log has the reason"]})";
    return text.json;
}

} // namespace

void define_following_setting() {
    static char *unused;
    DefineCustomStringVariable(following_setting, "Shows the status of a following site.", nullptr, &unused, "",
                               PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE, nullptr, nullptr, show_following);
}

} // namespace pg_ha
