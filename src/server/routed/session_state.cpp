// SPDX-License-Identifier: PostgreSQL
#include "session_state.hpp"

#include "commit_marks.hpp"
#include "login.hpp"
#include "positions.hpp"
#include "routed.hpp"
#include "session/fence.hpp"
#include "session_settings.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/portal.h"
}

#include <bit>
#include <utility>

namespace pg_ha {

namespace {

using routing::Pin;

constexpr int settings_bytes_max = 64 * 1024;

// Sets of Pin.
unsigned pins_to_check = 0;
unsigned pins_found = 0;

bool request_has_committed = false;
bool settings_are_unchanged = false; // as found before the last commit
List *held_cursor_names = NIL;
Buffer reported_values;
Buffer current_values;
routing::Settings reported_identity;
routing::Mobility reported_mobility;
routing::Position reported_position;
routing::Position reported_as_seen;

constexpr unsigned bit_of(Pin pin) { return 1U << static_cast<unsigned>(pin); }

void set_pin(Pin pin, bool present) { pins_found = present ? pins_found | bit_of(pin) : pins_found & ~bit_of(pin); }

bool has_temporary_objects() {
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

// Asks pg_listening_channels() for its first row. PostgreSQL exports the list in no other way.
bool is_listening() {
    FmgrInfo function;
    fmgr_info(F_PG_LISTENING_CHANNELS, &function);
    ReturnSetInfo result = {};
    result.type = T_ReturnSetInfo;
    result.econtext = CreateStandaloneExprContext();
    result.allowedModes = SFRM_ValuePerCall;
    LOCAL_FCINFO(call, 1);
    InitFunctionCallInfoData(*call, &function, 0, InvalidOid, nullptr, reinterpret_cast<fmNodePtr>(&result));
    (void)FunctionCallInvoke(call);
    FreeExprContext(result.econtext, true);
    return result.isDone != ExprEndResult;
}

bool has_held_cursors() {
    while (held_cursor_names != NIL && GetPortalByName(static_cast<char *>(linitial(held_cursor_names))) == nullptr) {
        pfree(linitial(held_cursor_names));
        held_cursor_names = list_delete_first(held_cursor_names);
    }
    return held_cursor_names != NIL;
}

// The client's request has been answered, so a late cancel request must not raise an error here.
void check_pins_in_catalogs() {
    MemoryContext caller = CurrentMemoryContext;
    InterruptHoldoffCount = InterruptHoldoffCount + 1; // HOLD_INTERRUPTS(), which C++20 deprecates
    StartTransactionCommand();
    set_pin(Pin::temporary_objects, has_temporary_objects());
    set_pin(Pin::listen, is_listening());
    CommitTransactionCommand();
    InterruptHoldoffCount = InterruptHoldoffCount - 1;
    MemoryContextSwitchTo(caller);
}

// Outside a transaction, the only locks left are session-level advisory locks.
void check_pins() {
    if ((pins_to_check & (bit_of(Pin::temporary_objects) | bit_of(Pin::listen))) != 0)
        check_pins_in_catalogs();
    set_pin(Pin::advisory_locks, holds_heavyweight_locks());
    set_pin(Pin::held_cursors, has_held_cursors());
    pins_to_check = 0;
}

bool read_current_values() {
    if (current_values.bytes.data == nullptr) {
        MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
        current_values = new_buffer();
        reported_values = new_buffer();
        MemoryContextSwitchTo(caller);
    }
    resetStringInfo(&current_values.bytes);
    return encode_session_settings(&current_values) && current_values.bytes.len <= settings_bytes_max;
}

// On PostgreSQL 15, reading the settings means a scan of all of them, which a commit should not need twice.
void report_settings() {
    if (std::exchange(settings_are_unchanged, false) && GetSessionUserId() == reported_identity.session_user &&
        GetUserId() == reported_identity.current_user)
        return set_pin(Pin::settings, false);
    const bool can_move = read_current_values();
    set_pin(Pin::settings, !can_move);
    const routing::Settings now = {MyDatabaseId, GetSessionUserId(), GetUserId(), current_values.view()};
    if (!can_move || (now.values == reported_values.view() && now.session_user == reported_identity.session_user &&
                      now.current_user == reported_identity.current_user))
        return;
    send_to_router(now);
    reported_identity = now;
    std::swap(reported_values, current_values);
}

// A rollback does not release a session-level advisory lock, so one that the open transaction may have taken counts.
void report_mobility() {
    const unsigned pins = pins_found | (pins_to_check & bit_of(Pin::advisory_locks));
    const Pin pin = pins != 0 ? static_cast<Pin>(std::countr_zero(pins)) : pin_of_login();
    const routing::Mobility now = {pin, guc_repeat_requests};
    if (now == reported_mobility && routed.logged_in)
        return;
    send_to_router(now);
    reported_mobility = now;
    own_session_slot()->pin = pin;
}

} // namespace

void note_session_state(Pin kind) {
    pins_to_check |= bit_of(kind);
    if (kind == Pin::loaded_code)
        set_pin(kind, true);
}

void note_held_cursor(const char *name) {
    note_session_state(Pin::held_cursors);
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    held_cursor_names = lappend(held_cursor_names, pstrdup(name));
    MemoryContextSwitchTo(caller);
}

void note_end_of_transaction() { settings_are_unchanged = false; }

void note_commit() { request_has_committed = true; }

bool session_state_may_have_changed() {
    settings_are_unchanged =
        pins_to_check == 0 && read_current_values() && current_values.view() == reported_values.view();
    return !settings_are_unchanged;
}

void report_session_state(bool idle) {
    if (idle) {
        check_pins();
        report_settings();
        set_pin(Pin::chained_transaction, false);
    } else if (request_has_committed && session_state_may_have_changed()) {
        set_pin(Pin::chained_transaction, true); // the state can be read only between transactions
    }
    request_has_committed = false;
    report_mobility();
    if (routed.request.read_only)
        report_position(current_position());
    else if (const LastCommit commit = fence_last_commit(); commit.end > reported_position.lsn)
        report_position(commit_position(commit.end, commit.flushed));
    if (idle && routed.request.splitting == routing::Splitting::primary)
        if (const routing::Position now = current_position(); std::exchange(reported_as_seen, now) != now)
            send_to_router(routing::Seen{now});
}

void report_position(const routing::Position &position) {
    if (std::exchange(reported_position, position) != position)
        send_to_router(routing::Reached{position});
}

} // namespace pg_ha
