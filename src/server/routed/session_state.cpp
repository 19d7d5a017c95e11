// SPDX-License-Identifier: PostgreSQL
#include "session_state.hpp"

#include "commit_marks.hpp"
#include "custom_settings.hpp"
#include "departure.hpp"
#include "login_defaults.hpp"
#include "sequence_values.hpp"
#include "shared/drain.hpp"
#include "shared/refusal.hpp"
#include "login.hpp"
#include "positions.hpp"
#include "replay_guard.hpp"
#include "routed.hpp"
#include "routing/decisions.hpp"
#include "session/fence.hpp"
#include "settings_report.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"
#include "transaction_locks.hpp"

extern "C" {
#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "storage/proc.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/portal.h"
}

#include <bit>
#include <utility>

namespace pg_ha {

namespace {

using routing::Pin;

// Sets of Pin.
unsigned pins_to_check = 0;
unsigned pins_found = 0;

bool request_has_committed = false;
List *held_cursor_names = NIL;
routing::Mobility reported_mobility;
routing::Position reported_position;
routing::Seen reported_as_seen;
Pin pin_of_router = Pin::none;
bool has_aborted = false; // since the session was last idle
bool has_backend_memory = false;
bool state_fits_in_ticket = true;

// Applications often have this state only for a moment.
constexpr unsigned brief_pins =
    bit_of(Pin::temporary_objects) | bit_of(Pin::advisory_locks) | bit_of(Pin::held_cursors);

void set_pin(Pin pin, bool present) { pins_found = present ? pins_found | bit_of(pin) : pins_found & ~bit_of(pin); }

routing::SessionPins current_pins() {
    return {pins_found,
            pins_to_check,
            pin_of_login(),
            pin_of_router,
            has_backend_memory,
            holds_transaction_locks() || awaits_carried_transaction(),
            !carried_transaction().empty()};
}

// A drain must know of a lock or a LISTEN before the transaction that creates it ends.
void publish_departure() {
    const bool departs = current_pins().moves_with_ticket() && state_fits_in_ticket &&
                         routed.has(routing::carries_tickets) && !routed.request.read_only;
    pg_atomic_write_u32(&own_session_slot()->departing_pid, departs ? MyProcPid : 0);
}

bool has_held_cursors() {
    while (held_cursor_names != NIL && GetPortalByName(static_cast<char *>(linitial(held_cursor_names))) == nullptr) {
        pfree(linitial(held_cursor_names));
        held_cursor_names = list_delete_first(held_cursor_names);
    }
    return held_cursor_names != NIL;
}

// Outside a transaction, the only locks left are session-level advisory locks.
void check_pins() {
    if ((pins_to_check & (bit_of(Pin::temporary_objects) | bit_of(Pin::listen))) != 0)
        in_own_transaction([] {
            set_pin(Pin::temporary_objects, has_temporary_objects());
            set_pin(Pin::listen, note_channels());
        });
    set_pin(Pin::advisory_locks, holds_heavyweight_locks());
    set_pin(Pin::held_cursors, has_held_cursors());
    set_pin(Pin::backup, get_backup_status() != SESSION_BACKUP_NONE);
    pins_to_check = 0;
    if ((pins_found & brief_pins) == 0)
        end_brief_state();
}

void report_mobility() {
    routing::Mobility now = current_pins().mobility(routed.is_pooled(), routed.capabilities);
    now.may_repeat = guc_repeat_requests;
    now.idle_timeout_ms = IdleSessionTimeout;
    now.idle_in_transaction_timeout_ms = IdleInTransactionSessionTimeout;
    now.configuration = routed.request.splitting != routing::Splitting::none ? hash_of_configuration() : 0;
    now.may_replay = wants_replay();
    now.reuses_plans = guc_reuse_plans && routed.attaches();
    if (now == reported_mobility && routed.logged_in)
        return;
    send_to_router(now);
    reported_mobility = now;
    note_pin_of_router(pin_of_router);
}

} // namespace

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

// The client's request has been answered, so a late cancel request must not raise an error here.
void in_own_transaction(void (*check)()) {
    MemoryContext caller = CurrentMemoryContext;
    const bool had_committed = request_has_committed;
    InterruptHoldoffCount = InterruptHoldoffCount + 1; // HOLD_INTERRUPTS(), which C++20 deprecates
    StartTransactionCommand();
    check();
    CommitTransactionCommand();
    InterruptHoldoffCount = InterruptHoldoffCount - 1;
    request_has_committed = had_committed;
    MemoryContextSwitchTo(caller);
}

void note_session_state(Pin kind) {
    pins_to_check |= bit_of(kind);
    publish_departure();
    if ((bit_of(kind) & brief_pins) != 0)
        begin_brief_state();
}

void note_lasting_state(Pin kind) {
    pins_to_check |= bit_of(kind) & ~pins_found;
    set_pin(kind, true);
}

void note_discard_all() { set_pin(Pin::unlogged_tables, false); }

void note_backend_memory() { has_backend_memory = true; }

void note_other_client(bool uses_unlogged_tables) {
    if (reported_mobility.keeps_backend)
        reject_router_message();
    set_pin(Pin::unlogged_tables, uses_unlogged_tables);
    report_mobility();
}

void note_pin_of_router(Pin pin) {
    pin_of_router = pin;
    publish_departure();
    const Pin of_transaction = reported_mobility.holds_transaction_locks ? Pin::transaction_locks : Pin::none;
    const Pin of_session = reported_mobility.pin != Pin::none ? reported_mobility.pin : pin;
    const bool is_kept = reported_mobility.keeps_backend || pin != Pin::none;
    // A shared backend does not know whether its last client is still connected, so the router counts those pins.
    const bool router_counts =
        routed.has(routing::reports_pins) && routed.is_pooled() && !is_kept && of_session == Pin::unlogged_tables;
    own_session_slot()->pin = of_session != Pin::none && !router_counts ? of_session : of_transaction;
    own_session_slot()->is_kept = is_kept;
}

void note_held_cursor(const char *name) {
    note_session_state(Pin::held_cursors);
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    held_cursor_names = lappend(held_cursor_names, pstrdup(name));
    MemoryContextSwitchTo(caller);
}

void note_commit() {
    request_has_committed = true;
    forget_transaction_locks();
}

void note_abort() {
    has_aborted = true;
    forget_transaction_locks();
}

bool has_committed_in_request() { return request_has_committed; }

bool session_state_may_have_changed() { return pins_to_check != 0 || settings_differ_after(Ending::commit); }

void report_session_state(bool idle) {
    const bool names_can_move = report_custom_settings();
    if (idle) {
        if (std::exchange(has_aborted, false) && has_unreported_sequence_values())
            in_own_transaction(report_sequence_values);
        check_pins();
        set_pin(Pin::settings, !(report_settings() && names_can_move));
        set_pin(Pin::chained_transaction, false);
    } else if (request_has_committed && (pins_to_check != 0 || settings_differ_after(Ending::rollback))) {
        set_pin(Pin::chained_transaction, true); // the state can be read only between transactions
    }
    request_has_committed = false;
    if (!idle)
        check_transaction_locks();
    state_fits_in_ticket = note_answered_locks(idle);
    publish_departure();
    report_mobility();
    if (routed.request.read_only)
        report_position(current_position());
    else if (const LastCommit commit = fence_last_commit(); commit.end > reported_position.lsn)
        report_position(commit_position(commit.end, commit.flushed));
    if (idle || routed.attaches())
        report_seen();
}

// The lease is checked second, so no other primary can have had a commit when the position was read.
void report_seen() {
    if (routed.request.read_only ||
        !(routed.request.reports_seen || routed.request.splitting == routing::Splitting::primary))
        return;
    const routing::Seen now = {visible_position(), lease_holds()};
    if (std::exchange(reported_as_seen, now) != now)
        send_to_router(now);
}

void report_position(const routing::Position &position) {
    if (std::exchange(reported_position, position) != position)
        send_to_router(routing::Reached{position});
}

} // namespace pg_ha
