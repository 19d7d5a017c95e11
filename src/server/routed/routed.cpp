// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL has no hook for a startup packet or for the end of a request. But it sends every message through
// PqCommMethods, so this file wraps that table and acts on the messages. A connection without a router gets the
// original table back with its first message.
#include "routed.hpp"

#include "attach.hpp"
#include "departure.hpp"
#include "resume.hpp"
#include "routed/link/answer.hpp"
#include "routed/link/client_pids.hpp"
#include "routed/link/handshake.hpp"
#include "routed/link/link.hpp"
#include "routed/link/lost_transaction.hpp"
#include "routed/link/positions.hpp"
#include "routed/login/login.hpp"
#include "routed/login/login_check.hpp"
#include "routed/pool/plan_reuse.hpp"
#include "routed/pool/shared_caches.hpp"
#include "routed/replay/replay_guard.hpp"
#include "routed/state/custom_settings.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/prepared_statements.hpp"
#include "routed/state/transaction_locks.hpp"
#include "session/reservations.hpp"
#include "session_state.hpp"
#include "shared/drain.hpp"
#include "shared/errcodes.hpp"
#include "shared/sessions.hpp"
#include "shared/wake_sources.hpp"
#include "statement_hooks.hpp"

extern "C" {
#include "replication/walsender.h"
#include "storage/pmsignal.h"
#include "utils/timeout.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

namespace {

PQcommMethods routed_methods;

std::string_view error_field(std::string_view body, char name) {
    while (body.size() > 1) {
        const std::size_t end = std::min(body.find('\0'), body.size() - 1);
        if (body[0] == name)
            return body.substr(1, end - 1);
        body.remove_prefix(end + 1);
    }
    return {};
}

int sqlstate_of(std::string_view error) {
    const std::string_view code = error_field(error, PG_DIAG_SQLSTATE);
    return code.size() == 5 ? MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4]) : 0;
}

// A client's read-only transaction raises 25006 too, and pg_terminate_backend() 57P01. The server's state decides.
bool is_due_to_server_state(int sqlstate) {
    const bool is_fenced = RecoveryInProgress() ? pg_atomic_read_u32(&shared->fenced) != 0 : !lease_holds();
    switch (sqlstate) {
    case errcode_not_settled:
        return true;
    case ERRCODE_READ_ONLY_SQL_TRANSACTION:
        return is_fenced;
    case ERRCODE_ADMIN_SHUTDOWN:
        return is_fenced || is_asked_to_leave() || postmaster_stops() || !PostmasterIsAlive();
    default:
        return false;
    }
}

int put_error(std::string_view body) {
    const int sqlstate = sqlstate_of(body);
    const std::string_view severity = error_field(body, PG_DIAG_SEVERITY_NONLOCALIZED);
    const bool ends_session = severity != "ERROR";
    // A commit record may survive a PANIC, so the router must resolve the request as after any crash.
    if (severity == "PANIC")
        return 0;
    if (is_due_to_server_state(sqlstate)) {
        const routing::Unavailable report = {ends_session, is_held_by_drain() && !routed.has_committed};
        if (begin_departure(report))
            return 0;
        send_to_router(report);
    } else if (!ends_session && transaction_is_lost() && sqlstate != ERRCODE_IN_FAILED_SQL_TRANSACTION) {
        return put_plain('E', lost_transaction_error());
    }
    return put_plain('E', body);
}

int put_login_error(std::string_view body) {
    constexpr uint64 full_for_ns = uint64{1500} * 1000 * 1000; // longer than any status connection sleeps
    if (sqlstate_of(body) == ERRCODE_TOO_MANY_CONNECTIONS) {
        // PostgreSQL checks the limits of the role and of the server before it chooses the database.
        const bool is_of_role = error_field(body, PG_DIAG_SOURCE_FUNCTION) == "InitializeSessionUserId";
        const Oid limited = is_of_role ? MyProc->roleId : MyDatabaseId;
        if (limited != InvalidOid)
            pg_atomic_write_u32(&session_table->at_limit, limited);
        pg_atomic_write_u64(limited != InvalidOid ? &session_table->at_limit_until_ns : &session_table->full_until_ns,
                            boot_now_ns() + full_for_ns);
    }
    return put_plain('E', body);
}

// A library that reserves its prefix warns of each unknown setting with that prefix, whichever client has set it.
bool is_for_earlier_client(std::string_view notice) {
    return error_field(notice, PG_DIAG_SOURCE_FUNCTION) == "MarkGUCPrefixReserved" &&
           names_foreign_setting(error_field(notice, PG_DIAG_MESSAGE_PRIMARY));
}

// A query on a table that a moving transaction has locked would fail, where it should wait.
void wait_for_moving_table_locks() {
    if (awaits_carried_transaction())
        return;
    const bool has_timer = get_timeout_active(IDLE_SESSION_TIMEOUT); // PostgreSQL already counts the session as idle
    if (has_timer)
        disable_timeout(IDLE_SESSION_TIMEOUT, false);
    without_errors([] { wait_until_reclaimed_or_overdue(MyDatabaseId, reserved_rows); });
    if (has_timer)
        enable_timeout_after(IDLE_SESSION_TIMEOUT, IdleSessionTimeout);
}

int put_ready(std::string_view body) {
    const bool idle = body[0] == 'I';
    if (!routed.logged_in)
        wait_for_moving_table_locks();
    lost_transaction_at_ready(idle);
    report_cancel();
    report_for_replay(idle);
    report_session_state(idle);
    const int result = plain_methods->putmessage('Z', body.data(), body.size());
    routed.logged_in = true;
    routed.ready_count++;
    begin_answer();
    if (idle) {
        routed.has_external_effects = false;
        expect_attach();
        if (routed.is_pooled() && IdleSessionTimeout > 0) // only the router knows how long a client is idle
            disable_timeout(IDLE_SESSION_TIMEOUT, false);
        terminate_if_deferred();
    } else if (idles_with_row_locks()) {
        report_session_state(false);
        pq_flush();
    }
    return result;
}

// The router removes the body, and keeps it for the session's other backends.
int put_parse_complete() {
    Buffer body = new_buffer();
    if (!restore_unnamed_if_announced())
        describe_parsed_statement(&body);
    const int result = put_plain('1', body.view());
    pfree(body.bytes.data);
    return result;
}

// The answer to the client's request begins after that to an Attach.
int put_close_complete() {
    const bool has_attached = attach_if_announced();
    const int result = put_plain('3', "");
    if (has_attached)
        begin_answer();
    return result;
}

// Login event triggers have run by now, so they cannot overwrite what the client has set.
void finish_login() {
    send_to_router(routing::Started{current_position()});
    session_pins.of_login = pin_of_login();
    if (routed.is_pooled()) {
        report_admission();
        share_caches();
        if (OidIsValid(MyProc->tempNamespaceId)) // from a login trigger
            session_pins.has_backend_memory = true;
    }
    if (!routed.request.resumes)
        return;
    pq_flush();
    resume_session(receive_from_router(routing::message_bytes_max));
}

void before_login_message(char type, std::string_view body) {
    restore_tls_of_router();
    if (type == 'R' || type == 'E')
        check_login_method();
    else if (type == 'K')
        take_session_slot(body);
    else if (type == 'Z' && routed.reports())
        finish_login();
}

int put_message(char type, const char *data, std::size_t size) {
    const std::string_view body(data, size);
    if (!routed.active) {
        if (type == 'v' && accept_router(body))
            return 0;
        if (PqCommMethods == &routed_methods)
            PqCommMethods = plain_methods;
        return plain_methods->putmessage(type, data, size);
    }
    if (!routed.logged_in)
        before_login_message(type, body);
    if (!routed.reports())
        return plain_methods->putmessage(type, data, size);
    if (type == '1' && look_up_plan_if_asked())
        return 0;
    if (type == '2')
        after_bind();
    // A driver's ping is an empty query, or only a Sync.
    if (type == 'I' || (type == 'Z' && body == "T" && !has_begun_answer()))
        fail_if_transaction_is_lost();
    note_partial_answer(type, size);
    if (type == 'G' || type == 'H')
        note_copy();
    switch (type) {
    case '1':
        return put_parse_complete();
    case '3':
        return put_close_complete();
    case 'E':
        forget_missed_lookup();
        return routed.logged_in ? put_error(body) : put_login_error(body);
    case 'Z':
        return put_ready(body);
    case 'N':
        if (is_for_earlier_client(body))
            return 0;
        note_notice_for_reuse();
        [[fallthrough]];
    case 'A':
        // Either may tell the client of a commit whose request is still running.
        if (routed.logged_in && (type == 'A' || routed.has_committed))
            report_seen();
        return put_plain(type, type == 'A' ? with_client_pid(body) : body);
    default:
        return put_plain(type, body);
    }
}

} // namespace

void routed_install() {
    plain_methods = PqCommMethods;
    routed_methods = *plain_methods;
    routed_methods.putmessage = put_message;
    PqCommMethods = &routed_methods;
    statement_hooks_install();
    login_is_repeatable_hook = login_is_repeatable;
}

} // namespace pg_ha
