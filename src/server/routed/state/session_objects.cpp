// SPDX-License-Identifier: PostgreSQL
#include "session_objects.hpp"

#include "pins.hpp"
#include "routing/reservation_record.hpp"

extern "C" {
#include "access/genam.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "executor/executor.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/portal.h"
}

namespace pg_ha {

namespace {

List *held_cursor_names = NIL;
Buffer recorded_channels;

bool find_temporary_objects() {
    Oid schema = InvalidOid;
    Oid toast_schema = InvalidOid;
    GetTempNamespaceState(&schema, &toast_schema);
    if (!OidIsValid(schema))
        return false;
    ScanKeyData keys[2];
    ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, NamespaceRelationId);
    ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, schema);
    Relation dependencies = table_open(DependRelationId, AccessShareLock);
    SysScanDesc scan = systable_beginscan(dependencies, DependReferenceIndexId, true, nullptr, 2, keys);
    const bool found = HeapTupleIsValid(systable_getnext(scan));
    systable_endscan(scan);
    table_close(dependencies, AccessShareLock);
    return found;
}

} // namespace

bool has_temporary_objects() {
    bool found = false;
    in_own_transaction([&found] { found = find_temporary_objects(); });
    return found;
}

// Each new object causes an invalidation, which also reaches its own backend.
bool has_new_temporary_objects() {
    static uint64 invalidations = PG_UINT64_MAX;
    if (!OidIsValid(MyProc->tempNamespaceId))
        return false;
    AcceptInvalidationMessages();
    return std::exchange(invalidations, SharedInvalidMessageCounter) != SharedInvalidMessageCounter &&
           has_temporary_objects();
}

void note_held_cursor(const char *name) {
    note_session_state(routing::Pin::held_cursors);
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    held_cursor_names = lappend(held_cursor_names, pstrdup(name));
    MemoryContextSwitchTo(caller);
}

bool has_held_cursors() {
    while (held_cursor_names != NIL && GetPortalByName(static_cast<char *>(linitial(held_cursor_names))) == nullptr) {
        pfree(linitial(held_cursor_names));
        held_cursor_names = list_delete_first(held_cursor_names);
    }
    return held_cursor_names != NIL;
}

// PostgreSQL exports the list only through pg_listening_channels().
bool note_channels() {
    FmgrInfo function;
    fmgr_info(F_PG_LISTENING_CHANNELS, &function);
    ReturnSetInfo result = {};
    result.type = T_ReturnSetInfo;
    result.econtext = CreateStandaloneExprContext();
    result.allowedModes = SFRM_ValuePerCall;
    LOCAL_FCINFO(call, 1);
    InitFunctionCallInfoData(*call, &function, 0, InvalidOid, nullptr, reinterpret_cast<Node *>(&result));
    Buffer *list = emptied(&recorded_channels);
    for (Datum name = FunctionCallInvoke(call); result.isDone != ExprEndResult; name = FunctionCallInvoke(call))
        routing::encode(*list, routing::ListenedChannel{TextDatumGetCString(name)});
    FreeExprContext(result.econtext, true);
    return !list->view().empty();
}

std::string_view listened_channels() { return recorded_channels.view(); }

} // namespace pg_ha
