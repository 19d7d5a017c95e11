// SPDX-License-Identifier: PostgreSQL
#include "function_effects.hpp"

#include "commit_marks.hpp"
#include "lost_transaction.hpp"
#include "session/statements.hpp"
#include "session_state.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/proclang.h"
#include "utils/builtins.h"
#include "utils/syscache.h"
}

#include <utility>

namespace pg_ha {

namespace {

bool transaction_notifies = false;

// Their volatile functions only generate random values, and many tables use them as defaults.
bool is_in_harmless_library(HeapTuple function) {
    bool is_null = false;
    const Datum library = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_probin, &is_null);
    if (is_null)
        return false;
    const std::string_view name = TextDatumGetCString(library);
    return name == "$libdir/uuid-ossp" || name == "$libdir/pgcrypto";
}

// Handlers of access methods are volatile by default. The handler of a foreign data wrapper does count.
bool c_function_may_have_effects(HeapTuple row) {
    const auto *function = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    return function->provolatile == PROVOLATILE_VOLATILE && function->prorettype != INDEX_AM_HANDLEROID &&
           function->prorettype != TABLE_AM_HANDLEROID && !is_in_harmless_library(row);
}

} // namespace

void before_builtin_function(Oid function) {
    fail_if_transaction_is_lost(); // a fast-path call is no statement
    if (takes_session_advisory_lock(function))
        return note_session_state(routing::Pin::advisory_locks);
    switch (function) {
    case F_PG_REPLICATION_ORIGIN_SESSION_SETUP:
        return note_session_state(routing::Pin::loaded_code);
    case F_PG_NOTIFY:
        return note_notification();
    case F_EMIT_MESSAGE_BYTEA:
    case F_EMIT_MESSAGE_TEXT:
    case F_LO_EXPORT:
    case F_PG_CANCEL_BACKEND:
    case F_PG_CREATE_LOGICAL_REPLICATION_SLOT:
    case F_PG_CREATE_PHYSICAL_REPLICATION_SLOT:
    case F_PG_DROP_REPLICATION_SLOT:
    case F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES:
    case F_PG_LOGICAL_SLOT_GET_CHANGES:
    case F_PG_REPLICATION_SLOT_ADVANCE:
    case F_PG_TERMINATE_BACKEND:
        return mark_external_effects();
    default:
        return;
    }
}

// SQL and PL/pgSQL have effects only through the functions and statements that they run.
void before_user_function(Oid function) {
    if (function < FirstNormalObjectId || !IsTransactionState())
        return;
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (!HeapTupleIsValid(row))
        return;
    const Oid language = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row))->prolang;
    const bool has_interpreter = language != ClanguageId && language != SQLlanguageId &&
                                 language != INTERNALlanguageId && language != get_language_oid("plpgsql", true);
    const bool has_effects =
        has_interpreter || (language == ClanguageId && !has_external_effects() && c_function_may_have_effects(row));
    ReleaseSysCache(row);
    if (has_interpreter)
        note_session_state(routing::Pin::loaded_code);
    if (has_effects)
        mark_external_effects();
}

void note_notification() { transaction_notifies = !RecoveryInProgress(); }

bool take_notification() { return std::exchange(transaction_notifies, false); }

} // namespace pg_ha
