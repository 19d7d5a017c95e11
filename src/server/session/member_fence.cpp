// SPDX-License-Identifier: PostgreSQL
//
// ha_fence() and ha_unfence(): an operator takes a member out of play, for as long as he wants.  The order stands in the
// cluster's record (src/core/node_operator.cpp); who is turned away there, admission.cpp decides.
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "core/configuration.hpp"
#include "orders.hpp"
#include "shared/errcodes.hpp"

extern "C" {
#include "fmgr.h"
#include "utils/builtins.h"
}

namespace pg_ha {

namespace {

static_assert(fence_reason_max < sizeof(mailbox::Fence::reason));

const char *checked_reason(const char *reason) {
    bool good = strlen(reason) <= fence_reason_max;
    for (const char *at = reason; *at != '\0'; at++)
        good = good && static_cast<unsigned char>(*at) >= ' ';
    if (!good)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("the reason for a fence must be one line of at most %zu bytes", fence_reason_max)));
    return reason;
}

void refuse_for_primary(const MemberRow *member) {
    if (member->is_primary)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot fence the member: %s is the primary", member->name),
                        errhint("Switch over first, with SELECT ha_switchover() or \"pg_hactl switchover\".")));
}

struct Wanted {
    const char *member;
    bool fenced;
};

// With a fence, no commit waits for the member any more.
bool is_done(const Snapshot *snapshot, const void *asked) {
    const Wanted *wanted = static_cast<const Wanted *>(asked);
    const MemberRow *member = member_called(snapshot, wanted->member);
    return member && member->fenced == wanted->fenced && !(member->fenced && member->in_sync_set) && snapshot->configuration_in_force;
}

} // namespace

} // namespace pg_ha

extern "C" {
PG_FUNCTION_INFO_V1(ha_fence);
PG_FUNCTION_INFO_V1(ha_unfence);
}

Datum ha_fence(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    if (PG_ARGISNULL(0))
        ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("the name of the member to fence must not be null")));
    const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
    const char *reason = PG_ARGISNULL(1) ? "" : checked_reason(text_to_cstring(PG_GETARG_TEXT_PP(1)));
    const pg_ha::Snapshot *before = require_membership();
    require_member(before, name);
    require_primary(before);
    refuse_for_primary(member_called(before, name));
    const Reply reply = ask_node_worker(mailbox::Fence{name, reason});
    refuse_if_told(reply, "cannot fence the member");
    const Wanted wanted = {name, true};
    const pg_ha::Snapshot *after = wait_until(reply, "the fence", is_done, &wanted);
    if (!after->failover_possible)
        ereport(WARNING, (errmsg("a failover is not possible now: %s", after->failover_reason),
                          errhint("\"pg_hactl unfence %s\" ends the fence.", name)));
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s is fenced", name)));
}

Datum ha_unfence(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
    const pg_ha::Snapshot *before = require_membership();
    require_member(before, name);
    require_primary(before);
    const Reply reply = ask_node_worker(mailbox::Unfence{name});
    refuse_if_told(reply, "cannot unfence the member");
    const Wanted wanted = {name, false};
    wait_until(reply, "the end of the fence", is_done, &wanted);
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s is not fenced", name)));
}
