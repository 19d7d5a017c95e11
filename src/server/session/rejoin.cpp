// SPDX-License-Identifier: PostgreSQL
//
// ha_rejoin(): an operator allows the rewind or re-clone of a member that keeps its data because the primary lacks
// acknowledged commits (I13). It does nothing without accept_data_loss.
#include "orders.hpp"
#include "shared/errcodes.hpp"

extern "C" {
#include "fmgr.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(ha_rejoin);
}

Datum ha_rejoin(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const bool accept = !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);
    (void)require_membership();
    const Reply reply = ask_node_worker(mailbox::Rejoin{accept});
    if (reply.said == Said::refused)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot force a rejoin: %s", reply.text),
                        errhint("Call it on a member whose reason in ha_members begins with \"keeps its data\".")));
    if (reply.said != Said::begun)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot rejoin without data loss"),
                        errdetail("This server has commits that the primary lacks."),
                        errhint("Copy what you need from this server, then call "
                                "ha_rejoin(accept_data_loss => true).")));
    PG_RETURN_TEXT_P(cstring_to_text("this server restarts to be rewound or re-cloned"));
}
