// SPDX-License-Identifier: PostgreSQL
#include "function_effects.hpp"

#include "replay_guard.hpp"
#include "routed/link/link.hpp"
#include "routed/link/lost_transaction.hpp"
#include "routed/pool/shared_caches.hpp"
#include "routed/state/advisory_locks.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/sequence_values.hpp"
#include "routed/state/transaction_locks.hpp"
#include "session/statements.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/proclang.h"
#include "utils/builtins.h"
#include "utils/varlena.h"
}

#include <algorithm>
#include <array>
#include <span>

namespace pg_ha {

namespace {

bool transaction_notifies = false;
bool has_used_interpreter = false;

// Returns the name without its directory and suffix, such as "postgis-3".
std::string_view library_of(HeapTuple function) {
    bool is_null = false;
    const Datum library = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_probin, &is_null);
    std::string_view name = is_null ? "" : TextDatumGetCString(library);
    name.remove_prefix(name.rfind('/') + 1);
    return name.substr(0, name.rfind(DLSUFFIX));
}

// The entry "postgis" also stands for "postgis-3".
bool is_repeatable_library(std::string_view library) {
    const char *known = "autoinc,insert_username,lo,moddatetime,pg_buffercache,pg_repack,pg_stat_statements,pg_trgm,"
                        "pgcrypto,pgstattuple,postgis,refint,sslinfo,uuid-ossp";
    List *entries = NIL;
    if (!SplitGUCList(psprintf("%s%s%s", known, guc_repeatable_libraries[0] != 0 ? "," : "", guc_repeatable_libraries),
                      ',', &entries))
        return false;
    for (const std::string_view entry : items_of<char>(entries))
        if (library.starts_with(entry) && (library.size() == entry.size() || library[entry.size()] == '-'))
            return true;
    return false;
}

// That of a language or of a foreign-data wrapper. It is called before a catalog names it.
bool is_validator(const FormData_pg_proc *function) {
    const std::span arguments(function->proargtypes.values, function->pronargs);
    return function->prorettype == VOIDOID && std::string_view(NameStr(function->proname)).ends_with("_validator") &&
           (std::ranges::equal(arguments, std::array<Oid, 1>{OIDOID}) ||
            std::ranges::equal(arguments, std::array<Oid, 2>{TEXTARRAYOID, OIDOID}));
}

// The functions that implement a type, an index or a handler are often volatile only by default. SQL cannot call most
// of them, and table_effects.hpp finds foreign tables.
bool is_support_function(const FormData_pg_proc *function) {
    const auto is_internal = [](Oid type) {
        return type == INTERNALOID || type == CSTRINGOID || type == FDW_HANDLEROID || type == LANGUAGE_HANDLEROID;
    };
    const Oid *arguments = function->proargtypes.values;
    return is_validator(function) || is_internal(function->prorettype) ||
           std::any_of(arguments, arguments + function->pronargs, is_internal);
}

// A client has not asked for a trigger or for what that calls, so it cannot rely on their memory.
bool is_for_trigger(const FormData_pg_proc *function) {
    return function->prorettype == TRIGGEROID || function->prorettype == EVENT_TRIGGEROID ||
           DatumGetInt32(DirectFunctionCall1(pg_trigger_depth, 0)) > 0;
}

void keep_backend_for(std::string_view library) {
    if (!std::exchange(session_pins.has_backend_memory, true))
        snprintf(own_session_slot()->kept_for, NAMEDATALEN, "%.*s", static_cast<int>(library.size()), library.data());
}

void before_c_function(HeapTuple row) {
    const auto *function = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    // A function without a result is called for its effect, whatever its label says.
    if ((function->provolatile != PROVOLATILE_VOLATILE && function->prorettype != VOIDOID) ||
        is_support_function(function))
        return;
    const std::string_view library = library_of(row), name = NameStr(function->proname);
    if (library == "pg_ha") {
        // The others only report. A switchover must not wait for its own caller.
        if (!function->proretset && !name.starts_with("ha_transaction_") && !name.ends_with("_primary") &&
            !name.ends_with("_check")) {
            keep_backend_for(library);
            before_external_effects();
        }
    } else if (!is_repeatable_library(library)) {
        // No client may get a connection that was opened for another one, with that one's login.
        if (!is_for_trigger(function) || name.starts_with("dblink_connect"))
            keep_backend_for(library);
        // Another backend would silently lack what the library remembers. dblink reports a lost connection itself.
        if (!is_for_trigger(function) && library != "dblink")
            note_lasting_state(routing::Pin::loaded_code);
        if (!routed.has_external_effects)
            wait_for_drain();
        before_external_effects();
    }
}

} // namespace

void before_builtin_function(Oid function) {
    fail_if_transaction_is_lost(); // a fast-path call is no statement
    check_function_for_replay(function);
    note_function_of_transaction(function);
    if (takes_session_advisory_lock(function)) {
        wait_for_drain();
        note_function_that_may_wait(function);
        note_lock_change();
        return note_session_state(routing::Pin::advisory_locks);
    }
    switch (function) {
    case F_PG_ADVISORY_UNLOCK_ALL:
    case F_PG_ADVISORY_UNLOCK_INT4_INT4:
    case F_PG_ADVISORY_UNLOCK_INT8:
    case F_PG_ADVISORY_UNLOCK_SHARED_INT4_INT4:
    case F_PG_ADVISORY_UNLOCK_SHARED_INT8:
        count_in_drain(); // the session cannot depart between the call and its answer
        return note_lock_change();
    case F_PG_REPLICATION_ORIGIN_SESSION_SETUP:
        return note_lasting_state(routing::Pin::loaded_code);
    case F_SETSEED:
        return note_lasting_state(routing::Pin::random_seed);
    case F_PG_BACKUP_START:
        return note_session_state(routing::Pin::backup);
    case F_SET_CONFIG:
        return note_possible_assignment();
    case F_PG_NOTIFY:
        return note_notification();
    case F_CURRVAL:
    case F_LASTVAL:
    case F_SETVAL_REGCLASS_INT8:
    case F_SETVAL_REGCLASS_INT8_BOOL:
        return restore_sequence_values();
    case F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME:
    case F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL:
    case F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL_NAME:
    case F_PG_COPY_PHYSICAL_REPLICATION_SLOT_NAME_NAME:
    case F_PG_COPY_PHYSICAL_REPLICATION_SLOT_NAME_NAME_BOOL:
    case F_PG_CREATE_LOGICAL_REPLICATION_SLOT:
    case F_PG_CREATE_PHYSICAL_REPLICATION_SLOT:
        session_pins.has_backend_memory = true; // the slot may be temporary
        [[fallthrough]];
    case F_EMIT_MESSAGE_BYTEA:
    case F_EMIT_MESSAGE_TEXT:
    case F_LO_EXPORT:
    case F_PG_CANCEL_BACKEND:
    case F_PG_DROP_REPLICATION_SLOT:
    case F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES:
    case F_PG_LOGICAL_SLOT_GET_CHANGES:
    case F_PG_REPLICATION_SLOT_ADVANCE:
    case F_PG_TERMINATE_BACKEND:
        return before_external_effects();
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
    const auto *form = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    const Oid language = form->prolang;
    const bool is_procedural = language != ClanguageId && language != SQLlanguageId && language != INTERNALlanguageId;
    const bool has_interpreter = is_procedural && language != get_language_oid("plpgsql", true);
    if (language == ClanguageId)
        before_c_function(row);
    else if (!has_interpreter)
        before_cached_function(row);
    else
        note_volatility(row);
    const bool pins = has_interpreter && !(routed.is_pooled() && is_for_trigger(form));
    ReleaseSysCache(row);
    // Once the router knows of the pin, it tries nothing again.
    if (has_interpreter && !has_used_interpreter) {
        if (pins)
            note_lasting_state(routing::Pin::loaded_code);
        before_external_effects();
        has_used_interpreter = pins;
    }
}

void note_notification() { transaction_notifies = !RecoveryInProgress(); }

bool take_notification() { return std::exchange(transaction_notifies, false); }

} // namespace pg_ha
