// SPDX-License-Identifier: PostgreSQL
//
// What became of a COMMIT whose answer was lost.  The client asks for a token before it commits, and whoever is the
// primary afterwards what became of it.
//
// An answer is final: whoever is told "committed" relies on it as on an answered COMMIT, and whoever is told "aborted"
// repeats the transaction.  So the quorum must have the WAL that the answer rests on, before it is given.
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "outcome.hpp"

#include "fence.hpp"
#include "fenced_session.hpp"
#include "token.hpp"

#include "shared/errcodes.hpp"
#include "shared/refusal.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/transam.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/xid8.h"
}

extern "C" {
PG_FUNCTION_INFO_V1(ha_transaction_token);
PG_FUNCTION_INFO_V1(ha_transaction_outcome);
}

namespace pg_ha {

namespace {

// An empty record that belongs to nobody's data; what was written before it is older WAL.
XLogRecPtr write_and_flush_mark() {
    char nothing = 0;
    XLogBeginInsert();
    XLogRegisterData(&nothing, sizeof(nothing));
    XLogRecPtr end = XLogInsert(RM_XLOG_ID, XLOG_NOOP);
    XLogFlush(end);
    return end;
}

[[noreturn]] void not_known(const char *why, const char *hint) {
    ereport(ERROR, (errcode(errcode_outcome_unknown), errmsg("the outcome of the transaction is unknown: %s", why),
                    errhint("%s", hint)));
}

void require_primary() {
    if (RecoveryInProgress()) {
        const Snapshot *seen = snapshot_head();
        ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
                        errmsg("only the primary can report the outcome of a transaction"), hint_primary(seen)));
    }
    if (fence_applies())
        refuse_write_without_lease("report the outcome of a transaction");
}

} // namespace

const char *transaction_status(uint64 xid) {
    LOCAL_FCINFO(call, 1);
    InitFunctionCallInfoData(*call, nullptr, 1, InvalidOid, nullptr, nullptr);
    call->args[0].value = UInt64GetDatum(xid);
    call->args[0].isnull = false;
    Datum status = pg_xact_status(call);
    return call->isnull ? nullptr : TextDatumGetCString(status);
}

void confirm_wal_with_quorum(int level, int code) {
    const char *what = "wait for the standbys";
    refuse_without_lease(what, level, code);
    const XLogRecPtr end = write_and_flush_mark();
    while (!quorum_has(end)) {
        refuse_without_lease(what, level, code);
        nap();
    }
    refuse_without_lease(what, level, code);
}

} // namespace pg_ha

Datum ha_transaction_token(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_primary();
    (void)GetCurrentTransactionId(); // that of a savepoint, if there is one, so that the record has a number
    Token token;
    token.xid = U64FromFullTransactionId(GetTopFullTransactionId());
    token.timeline = GetWALInsertionTimeLine();
    token.begin = begin_of(token.timeline);
    token.record = write_and_flush_mark();
    PG_RETURN_TEXT_P(cstring_to_text(print_token(&token)));
}

Datum ha_transaction_outcome(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    Token token = read_token(text_to_cstring(PG_GETARG_TEXT_PP(0)));
    require_primary();
    const char *status = "aborted"; // where its record has not come, its commit has not either
    switch (place_of(&token, GetWALInsertionTimeLine(), GetFlushRecPtr(nullptr))) {
    case Place::here:
        status = transaction_status(token.xid);
        if (!status)
            not_known("it is too old", "PostgreSQL discards the commit status of old transactions after it has frozen their rows.");
        break;
    case Place::not_yet:
        not_known("this server has less WAL than the one that issued the token",
                  "Try again, or query the current primary. A server that was restored from a backup cannot know the outcome.");
    case Place::nowhere:
        break;
    }
    if (strcmp(status, "in progress") != 0 && fence_applies())
        confirm_wal_with_quorum(ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    if (fence_applies())
        refuse_write_without_lease("report the outcome of a transaction"); // nobody else was the primary before this look
    PG_RETURN_TEXT_P(cstring_to_text(status));
}
