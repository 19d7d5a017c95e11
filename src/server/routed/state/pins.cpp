// SPDX-License-Identifier: PostgreSQL
#include "pins.hpp"

#include "routed/link/link.hpp"
#include "routed/login/login_defaults.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "utils/snapmgr.h"
}

namespace pg_ha {

namespace {

using routing::Pin;

routing::Mobility reported_mobility;
bool state_fits_in_ticket = true;

// Applications often have this state only for a moment.
constexpr unsigned brief_pins =
    bit_of(Pin::temporary_objects) | bit_of(Pin::advisory_locks) | bit_of(Pin::held_cursors);

// The other sessions of the same client may rely on this state.
constexpr unsigned guarding_pins = bit_of(Pin::advisory_locks) | bit_of(Pin::unlogged_tables);

// A drain must know of a lock or a LISTEN before the transaction that creates it ends.
void publish_departure() {
    const bool departs = session_pins.moves_with_ticket() && state_fits_in_ticket && !routed.request.read_only;
    pg_atomic_write_u32(&own_session_slot()->departing_pid, departs ? MyProcPid : 0);
}

void report_mobility() {
    routing::Mobility now = session_pins.mobility(routed.is_pooled());
    now.may_repeat = guc_repeat_requests;
    // A router of release 1.6 would close a client that idles in a transaction at once.
    now.ends_with_transaction = guc_on_lost_transaction == lost_transaction_disconnect &&
                                (routed.has(routing::finishes_transactions) || !IsTransactionBlock());
    now.idle_timeout_ms = IdleSessionTimeout;
    now.idle_in_transaction_timeout_ms = IdleInTransactionSessionTimeout;
    now.configuration = routed.request.splitting != routing::Splitting::none ? hash_of_configuration() : 0;
    (guc_replay_transactions == replay_finish ? now.may_finish : now.may_replay) = wants_replay();
    now.reuses_plans = guc_reuse_plans;
    if (now == reported_mobility && routed.logged_in)
        return;
    send_to_router(now);
    reported_mobility = now;
    note_pin_of_router(session_pins.of_router);
}

} // namespace

routing::SessionPins session_pins;

void set_pin(Pin kind, bool present) {
    session_pins.found = present ? session_pins.found | bit_of(kind) : session_pins.found & ~bit_of(kind);
}

void note_session_state(Pin kind) {
    session_pins.unchecked |= bit_of(kind);
    publish_departure();
    if ((bit_of(kind) & brief_pins) != 0)
        begin_brief_state();
}

void note_lasting_state(Pin kind) {
    session_pins.unchecked |= bit_of(kind) & ~session_pins.found;
    set_pin(kind, true);
}

void note_pin_of_router(Pin pin) {
    session_pins.of_router = pin;
    publish_departure();
    const Pin of_transaction = reported_mobility.holds_transaction_locks ? Pin::transaction_locks : Pin::none;
    const Pin of_session = reported_mobility.pin != Pin::none ? reported_mobility.pin : pin;
    const bool is_kept = reported_mobility.keeps_backend || pin != Pin::none;
    // A shared backend does not know whether its last client is still connected, so the router counts those pins.
    const bool router_counts = routed.is_pooled() && !is_kept && of_session == Pin::unlogged_tables;
    own_session_slot()->pin = of_session != Pin::none && !router_counts ? of_session : of_transaction;
    own_session_slot()->hidden_pin = reported_mobility.hidden_pin != Pin::none ? reported_mobility.hidden_pin : pin;
    own_session_slot()->is_kept = is_kept;
    own_session_slot()->has_guarding_pin = (session_pins.found & guarding_pins) != 0 && !router_counts;
}

void report_pins(bool idle, bool fits_in_ticket) {
    if (idle)
        session_pins.unchecked = 0;
    if (idle && (session_pins.found & brief_pins) == 0 && !session_pins.awaits_second_phase)
        end_brief_state();
    state_fits_in_ticket = fits_in_ticket;
    publish_departure();
    report_mobility();
    // A transaction that has run no query has only begun.
    const routing::Mobility &now = reported_mobility;
    const bool is_replayed = now.pin == Pin::none && (now.may_replay || (now.may_finish && !FirstSnapshotSet));
    own_session_slot()->ends_with_transaction =
        !idle && !is_replayed && guc_on_lost_transaction == lost_transaction_disconnect;
}

void note_copy() { own_session_slot()->ends_with_transaction = guc_on_lost_transaction == lost_transaction_disconnect; }

void reset_pins(const routing::PooledClient &next) {
    if (reported_mobility.keeps_backend)
        reject_router_message();
    session_pins = {.found = next.uses_unlogged_tables ? bit_of(Pin::unlogged_tables) : 0};
    report_mobility();
}

} // namespace pg_ha
