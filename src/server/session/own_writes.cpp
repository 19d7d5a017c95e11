// SPDX-License-Identifier: PostgreSQL
//
// CALL ha_wait_for(token): whoever reads on a standby sees what that transaction wrote, his own or another's.
//
// A session that waits must hold no snapshot: replay would wait for the session, and the session for the replay.  So
// this is a procedure; a function runs under the snapshot of its query.
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "token.hpp"

#include "shared/errcodes.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
}

extern "C" {
PG_FUNCTION_INFO_V1(ha_wait_for);
}

namespace pg_ha {

namespace {

constexpr long look_again_ms = 2;

// PostgreSQL would find out too late, with the snapshots of the caller gone.
bool is_statement_of_its_own() {
    return ActivePortal && ActivePortal->portalSnapshot && ActiveSnapshotSet() && GetActiveSnapshot() == ActivePortal->portalSnapshot;
}

void release_snapshot() {
    if (!is_statement_of_its_own())
        ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION), errmsg("ha_wait_for() cannot be called within a query"),
                        errhint("CALL it as a statement of its own, before the query that reads.")));
    if (IsolationUsesXactSnapshot())
        ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
                        errmsg("a %s transaction keeps its first snapshot",
                               XactIsoLevel == XACT_SERIALIZABLE ? "serializable" : "repeatable read"),
                        errhint("Call ha_wait_for() before the transaction begins.")));
    ForgetPortalSnapshots();
    InvalidateCatalogSnapshot();
}

// Has this server replayed, or written, the record that the token names?  ERROR if it never will.
bool has_record(const Token *token) {
    TimeLineID timeline;
    XLogRecPtr here = RecoveryInProgress() ? GetXLogReplayRecPtr(&timeline) : GetFlushRecPtr(&timeline);
    Place place = place_of(token, timeline, here);
    if (place == Place::nowhere)
        ereport(ERROR, (errcode(errcode_transaction_lost),
                        errmsg("the transaction is no longer part of this cluster's history"),
                        errdetail("Its primary was replaced before any other server had it."),
                        errhint("Call ha_transaction_outcome() on the primary, and repeat the transaction.")));
    return place == Place::here;
}

// Its end, too.  A number that is half of all numbers behind has long ended, and would seem to lie ahead.
bool has_ended(uint64 xid) {
    uint64 next = U64FromFullTransactionId(ReadNextFullTransactionId());
    return next - xid > UINT64CONST(1) << 31 ? next > xid : !TransactionIdIsInProgress(static_cast<TransactionId>(xid));
}

} // namespace

} // namespace pg_ha

Datum ha_wait_for(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    if (PG_ARGISNULL(0) || PG_ARGISNULL(1)) // a procedure cannot be STRICT
        ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("the token and the timeout of ha_wait_for() must not be null"),
                        errhint("Call ha_transaction_token() in the writing transaction to get a token.")));
    Token token = read_token(text_to_cstring(PG_GETARG_TEXT_PP(0)));
    const Interval *limit = PG_GETARG_INTERVAL_P(1);
    release_snapshot();
    TimestampTz end = DatumGetTimestampTz(
        DirectFunctionCall2(timestamptz_pl_interval, TimestampTzGetDatum(GetCurrentTimestamp()), IntervalPGetDatum(limit)));
    while (!has_record(&token) || !has_ended(token.xid)) {
        if (GetCurrentTimestamp() >= end)
            ereport(ERROR, (errcode(errcode_not_replayed), errmsg("this server does not have the transaction yet"),
                            errhint("Read on the primary, or on another standby.")));
        sleep_on_latch(look_again_ms);
    }
    EnsurePortalSnapshotExists();
    PG_RETURN_VOID();
}
