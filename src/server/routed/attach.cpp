// SPDX-License-Identifier: PostgreSQL
#include "attach.hpp"

#include "routed/internals/backend_internals.hpp"
#include "routed/link/link.hpp"
#include "routed/login/login_check.hpp"
#include "routed/replay/replay_guard.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/stored_statements.hpp"
#include "session_state.hpp"

extern "C" {
#include "utils/portal.h"
}

namespace pg_ha {

namespace {

TimestampTz replayed_start_time = 0;
uint64 first_replayed_request = 0;
bool has_attach_portal = false;
bool attach_is_announced = false;

// CLOSE ALL and DISCARD ALL drop the portal too, but inside a transaction.
void note_closed_portal(Portal /*portal*/) {
    has_attach_portal = false;
    attach_is_announced = !IsTransactionOrTransactionBlock();
}

void note_statement_lookup(const char *name) {
    if (name[0] == routing::attach_name[0] && name == routing::attach_name && !IsTransactionOrTransactionBlock())
        attach_is_announced = true;
    else
        enter_stored_statement(name);
}

void attach_session(const routing::Attach &attach) {
    if (!routed.is_pooled() && (!attach.client.empty() || !attach.resume.empty() || attach.statements_of != 0))
        reject_router_message();
    restore_session_state(attach);
    ReportChangedGUCOptions();
    note_pin_of_router(attach.pin);
    expect_replay(attach.replay, attach.locked_since);
    replayed_start_time = attach.start_time;
    first_replayed_request = routed.ready_count + 1;
}

} // namespace

// Like a cursor WITH HOLD, a portal that is created outside a transaction outlasts all later ones.
void expect_attach() {
    if (routed.is_pooled()) {
        attach_is_announced = false;
        if (static bool is_watching = false; !std::exchange(is_watching, true))
            watch_statement_lookups(note_statement_lookup);
        return;
    }
    if (has_attach_portal || GetPortalByName(routing::attach_name.data()) != nullptr)
        return;
    Portal portal = CreatePortal(routing::attach_name.data(), false, false);
    ResourceOwnerDelete(std::exchange(portal->resowner, nullptr));
    portal->status = PORTAL_DONE;
    portal->visible = false;
    portal->cleanup = note_closed_portal;
    has_attach_portal = true;
}

// The client's request may follow at once, and must not run after a failure. PostgreSQL discards a pending cancel when
// it reads that request.
bool attach_if_announced() {
    if (!std::exchange(attach_is_announced, false))
        return false;
    without_errors([] {
        const std::string_view body = receive_from_router(routing::attach_bytes_max);
        if (routing::Attach attach; routing::decode_message(body, attach))
            attach_session(attach);
        else if (routed.is_pooled() && routing::is_message_of<routing::CheckLogin>(body))
            report_admission();
        else
            reject_router_message();
        expect_attach();
    });
    return true;
}

// Policies may rely on now(). The client could have begun a transaction here at any time since its login.
void restore_start_time() {
    const TimestampTz start = std::exchange(replayed_start_time, 0);
    if (routed.ready_count != first_replayed_request || start < MyStartTimestamp || start > GetCurrentTimestamp())
        return;
    set_transaction_start(start);
}

} // namespace pg_ha
