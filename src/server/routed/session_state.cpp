// SPDX-License-Identifier: PostgreSQL
#include "session_state.hpp"

#include "departure.hpp"
#include "resume.hpp"
#include "routed/internals/backend_internals.hpp"
#include "routed/link/client_facts.hpp"
#include "routed/link/positions.hpp"
#include "routed/login/login_check.hpp"
#include "routed/pool/shared_caches.hpp"
#include "routed/state/advisory_locks.hpp"
#include "routed/state/custom_settings.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/sequence_values.hpp"
#include "routed/state/session_objects.hpp"
#include "routed/state/session_settings.hpp"
#include "routed/state/stored_statements.hpp"
#include "routed/state/transaction_locks.hpp"

namespace pg_ha {

namespace {

using routing::Pin;

struct Attachment : routing::Attach {
    routing::PooledClient next{};
    [[nodiscard]] bool changes_client() const { return !client.empty(); }
};

// The members are references, so a row that omits one does not compile. t/pool/leftovers.pl needs a case for each name.
struct StateKind {
    const char *name;
    bool (&has_changed)(Ending ending);
    void (&report)(bool idle);

    // A change of client runs each of these for all rows, before the next one. The first asks PostgreSQL, and must not
    // depend on what the hooks have noticed.
    bool (&find_leftover)(const Attachment &attach);
    void (&reset_for_next_client)(Attachment &attach);
    void (&restore)(const Attachment &attach); // also if the client stays
};

// The reasons why a row has nothing to do.
bool reported_at_once(Ending /*ending*/) { return false; }
void reported_at_once(bool /*idle*/) {}
bool never_reported(Ending /*ending*/) { return false; }
void never_reported(bool /*idle*/) {}
bool always_replaced(const Attachment & /*attach*/) { return false; }
void replaced_by_restore(Attachment & /*attach*/) {}
void set_by_reset(const Attachment & /*attach*/) {}
void keeps_its_backend(Attachment & /*attach*/) {}
void moves_only_by_ticket(const Attachment & /*attach*/) {}
void cannot_move(const Attachment & /*attach*/) {}

template <Pin... pins> bool is_unchecked(Ending /*ending*/) {
    return (session_pins.unchecked & (bit_of(pins) | ...)) != 0;
}
template <bool (&is_present)()> bool ask_postgres(const Attachment & /*attach*/) { return is_present(); }

// With `triggers`, the check costs too much for each request.
template <Pin pin, bool (&is_present)(), Pin... triggers> void check_pin(bool idle) {
    if (idle && (sizeof...(triggers) == 0 || is_unchecked<pin, triggers...>(Ending::none)))
        set_pin(pin, is_present());
}

void reset_identity(Attachment &attach) { change_client(attach.next); }

bool has_unmovable_settings() { return !report_settings(); }

// The backend compares its own values, whatever the router has recorded.
void reset_settings(Attachment &attach) {
    if (!attach.settings.empty() || !attach.resume.empty())
        return;
    attach.settings = settings_to_restore(attach.next.settings);
    if (attach.settings.empty())
        continue_login(login_rules_of_session());
}

void attach_settings(const Attachment &attach) {
    if (!attach.resume.empty())
        resume_session(attach.resume);
    if (!attach.settings.empty())
        restore_settings(attach.settings);
}

void report_custom_names(bool idle) {
    if (!report_custom_settings() && idle)
        set_pin(Pin::settings, true);
}

void attach_custom_names(const Attachment &attach) {
    if (attach.replaces_custom_settings)
        replace_custom_settings(attach.custom_settings);
}

void exit_for_leftover(const char *state) {
    ereport(FATAL, (errcode(ERRCODE_INTERNAL_ERROR),
                    errmsg("pg_ha: closing a pooled backend, because its previous client has left %s", state),
                    errdetail("That client has lost this state. No other client has received it."),
                    errhint("Report this as a bug of pg_ha, with that client's statements.")));
}

bool has_unknown_statements(const Attachment &attach) { return count_named_statements() > attach.former_statements; }

void attach_statements(const Attachment &attach) {
    restore_statements(attach);
    if (count_named_statements() > attach.next.statements)
        exit_for_leftover("a prepared statement");
}

void reset_sequences(Attachment &attach) { attach.replaces_sequences = true; }

void attach_sequences(const Attachment &attach) {
    if (attach.replaces_sequences)
        replace_sequence_values(attach.sequences);
}

// Outside a transaction, the only locks left are session-level advisory locks.
void report_locks(bool idle) {
    note_answered_locks(idle);
    idle ? set_pin(Pin::advisory_locks, holds_heavyweight_locks()) : check_transaction_locks();
}

bool runs_backup() { return get_backup_status() != SESSION_BACKUP_NONE; }
void reset_lasting_pins(Attachment &attach) { reset_pins(attach.next); }
void check_caches(bool /*idle*/) { check_settings_of_plans(); }
void reset_caches(Attachment & /*attach*/) { take_caches_from_client(); }

void attach_caches(const Attachment &attach) {
    if (attach.changes_client())
        pass_caches_to_client(!attach.settings.empty() || !attach.resume.empty());
}

constexpr StateKind state_kinds[] = {
    // First: the previous client's signals must end before anything else runs, and application_name is a setting.
    {"an identity", never_reported, never_reported, always_replaced, reset_identity, set_by_reset},
    // This includes the role, whose privileges the later rows use. A Resume has its own transaction, so no earlier row
    // may begin one.
    {"a setting", settings_differ_after, check_pin<Pin::settings, has_unmovable_settings>, always_replaced,
     reset_settings, attach_settings},
    // After the settings, which define some of these names, and whose pin it shares.
    {"a custom setting", is_unchecked<Pin::settings>, report_custom_names, always_replaced, replaced_by_restore,
     attach_custom_names},
    {"a prepared statement", reported_at_once, reported_at_once, has_unknown_statements, replaced_by_restore,
     attach_statements},
    {"a sequence value", reported_at_once, report_sequences_of_aborted, always_replaced, reset_sequences,
     attach_sequences},

    // The order of the pins does not matter. DISCARD ALL ends LISTEN too, and notes only temporary objects.
    {"an advisory lock", is_unchecked<Pin::advisory_locks>, report_locks, ask_postgres<holds_heavyweight_locks>,
     keeps_its_backend, moves_only_by_ticket},
    {"a LISTEN", is_unchecked<Pin::listen>, check_pin<Pin::listen, note_channels, Pin::temporary_objects>,
     ask_postgres<note_channels>, keeps_its_backend, moves_only_by_ticket},
    {"a cursor", is_unchecked<Pin::held_cursors>, check_pin<Pin::held_cursors, has_held_cursors>,
     ask_postgres<has_portals>, keeps_its_backend, cannot_move},
    {"a temporary object", is_unchecked<Pin::temporary_objects>,
     check_pin<Pin::temporary_objects, has_temporary_objects, Pin::temporary_objects>,
     ask_postgres<has_new_temporary_objects>, keeps_its_backend, cannot_move},
    {"a backup", is_unchecked<Pin::backup>, check_pin<Pin::backup, runs_backup>, ask_postgres<runs_backup>,
     keeps_its_backend, cannot_move},
    // This row has all pins that the hooks set, because PostgreSQL shows no other state of that kind.
    {"a replication origin", is_unchecked<Pin::loaded_code, Pin::random_seed, Pin::unlogged_tables>, reported_at_once,
     ask_postgres<has_replication_origin>, reset_lasting_pins, cannot_move},

    // Last: it compares the settings that the earlier rows have reported or restored.
    {"a plan", never_reported, check_caches, always_replaced, reset_caches, attach_caches},
};

// Unrolled, so that the compiler drops the calls that do nothing.
template <std::size_t row = 0, class Visit> void for_each_kind(Visit visit) {
    visit(state_kinds[row]);
    if constexpr (row + 1 < std::size(state_kinds))
        for_each_kind<row + 1>(visit);
}

} // namespace

bool session_state_changes(Ending ending) {
    bool changes = false;
    for_each_kind([&](const StateKind &kind) { changes = changes || kind.has_changed(ending); });
    return changes;
}

// Most state can be read only between transactions.
void report_session_state(bool idle) {
    for_each_kind([idle](const StateKind &kind) { kind.report(idle); });
    if (idle || (routed.has_committed && session_state_changes(Ending::rollback)))
        set_pin(Pin::chained_transaction, !idle);
    routed.has_committed = false;
    report_pins(idle, fits_in_ticket());
    report_positions();
}

void restore_session_state(const routing::Attach &attach) {
    MemoryContext caller = CurrentMemoryContext;
    Attachment given = {attach};
    if (given.changes_client()) {
        if (!routing::decode_fields(attach.client, given.next))
            reject_router_message();
        for_each_kind([&given](const StateKind &kind) {
            if (kind.find_leftover(given))
                exit_for_leftover(kind.name);
        });
        for_each_kind([&given](const StateKind &kind) { kind.reset_for_next_client(given); });
    }
    for_each_kind([&given](const StateKind &kind) { kind.restore(given); });
    if (IsTransactionState())
        CommitTransactionCommand();
    MemoryContextSwitchTo(caller);
    if (routed.has_committed)
        report_session_state(true);
}

} // namespace pg_ha
