// SPDX-License-Identifier: PostgreSQL
#include "attach.hpp"

#include "backend_internals.hpp"
#include "custom_settings.hpp"
#include "leftovers.hpp"
#include "login_check.hpp"
#include "pooled_client.hpp"
#include "prepared_statements.hpp"
#include "resume.hpp"
#include "shared_caches.hpp"
#include "replay_guard.hpp"
#include "sequence_values.hpp"
#include "session_settings.hpp"
#include "session_state.hpp"
#include "settings_report.hpp"
#include "stored_statements.hpp"

extern "C" {
#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/portal.h"
#include "utils/timestamp.h"
}

#include <utility>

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

// Most changes of the client need no catalog, and so no transaction.
void attach_session(const routing::Attach &attach) {
    if ((!routed.is_pooled() && !(attach.client.empty() && attach.resume.empty())) ||
        (!routed.stores_statements() && attach.statements_of != 0))
        reject_router_message();
    routing::PooledClient client;
    const bool changes_client = !attach.client.empty();
    if (changes_client && !routing::decode_fields(attach.client, client))
        reject_router_message();
    if (changes_client) {
        change_client(client);
        exit_on_leftover_statements(attach.former_statements);
    }
    std::string_view settings = attach.settings;
    if (!attach.resume.empty()) {
        resume_session(attach.resume);
    } else if (changes_client && settings.empty()) {
        settings = settings_to_restore(client.settings);
        if (settings.empty())
            continue_login(login_rules_of_session());
    }
    const bool changes_settings = !settings.empty() || !attach.resume.empty();
    const bool stores = attach.statements_of != 0;
    const bool needs_transaction =
        changes_settings || attach.replaces_custom_settings ||
        (stores ? needs_catalog_to_store(attach.statements) : defines_statements(attach.statements));
    MemoryContext caller = CurrentMemoryContext;
    if (needs_transaction) {
        SetCurrentStatementStartTimestamp();
        StartTransactionCommand();
    }
    if (!settings.empty())
        restore_settings(settings);
    if (attach.replaces_custom_settings)
        replace_custom_settings(attach.custom_settings);
    if (stores)
        load_statements(attach);
    else
        restore_statements(attach);
    if (needs_transaction) {
        CommitTransactionCommand();
        MemoryContextSwitchTo(caller);
        report_session_state(true);
    }
    if (attach.replaces_sequences)
        replace_sequence_values(attach.sequences);
    if (changes_client) {
        exit_on_leftover_statements(client.statements);
        pass_caches_to_client(changes_settings);
    }
    ReportChangedGUCOptions();
    note_pin_of_router(attach.pin);
    expect_replay(attach.replay);
    replayed_start_time = attach.start_time;
    first_replayed_request = routed.ready_count + 1;
}

} // namespace

// Like a cursor WITH HOLD, a portal that is created outside a transaction outlasts all later ones.
void expect_attach() {
    if (routed.stores_statements()) {
        attach_is_announced = false;
        if (static bool is_watching = false; !std::exchange(is_watching, true))
            watch_statement_lookups(note_statement_lookup);
        return;
    }
    if (has_attach_portal || !routed.attaches() || GetPortalByName(routing::attach_name.data()) != nullptr)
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
    const int own_number = std::exchange(ParallelWorkerNumber, 0); // only for an assertion in the next function
    SetParallelStartTimestamps(start, GetCurrentStatementStartTimestamp());
    ParallelWorkerNumber = own_number;
}

} // namespace pg_ha
