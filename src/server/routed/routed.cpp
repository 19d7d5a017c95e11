// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL has no hook for a startup packet or for the end of a request. But it sends every message through
// PqCommMethods, so this file wraps that table and acts on the messages. A connection without a router gets the
// original table back with its first message.
#include "routed.hpp"

#include "attach.hpp"
#include "client_pids.hpp"
#include "plan_reuse.hpp"
#include "positions.hpp"
#include "prepared_statements.hpp"
#include "commit_marks.hpp"
#include "custom_settings.hpp"
#include "database_commands.hpp"
#include "departure.hpp"
#include "handshake.hpp"
#include "lock_waits.hpp"
#include "login.hpp"
#include "lost_transaction.hpp"
#include "replay_guard.hpp"
#include "session/reservations.hpp"
#include "session_state.hpp"
#include "shared/drain.hpp"
#include "shared/errcodes.hpp"
#include "shared/sessions.hpp"
#include "shared/wake_sources.hpp"
#include "standby_reads.hpp"
#include "statement_hooks.hpp"
#include "transaction_locks.hpp"

extern "C" {
#include "access/xlog.h"
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
}

#include <utility>

namespace pg_ha {

RoutedSession routed;

namespace {

const PQcommMethods *plain_methods = nullptr;
PQcommMethods routed_methods;

int put_plain(char type, std::string_view body) {
    note_message_sent(type, body);
    return plain_methods->putmessage(type, body.data(), body.size());
}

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
        const routing::Unavailable report = {ends_session, is_held_by_drain() && !has_committed_in_request()};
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
        end_external_effects();
        expect_attach();
        if (routed.is_pooled() && IdleSessionTimeout > 0) // only the router knows how long a client is idle
            disable_timeout(IDLE_SESSION_TIMEOUT, false);
        terminate_if_deferred();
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
    if (type != 'A' && type != 'N' && type != 'Z')
        note_partial_answer();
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
        if (routed.logged_in && routed.attaches() && (type == 'A' || has_committed_in_request()))
            report_seen();
        return put_plain(type, type == 'A' ? with_client_pid(body) : body);
    default:
        return put_plain(type, body);
    }
}

} // namespace

bool RoutedSession::reports() const { return active && !am_walsender; }

void routed_install() {
    plain_methods = PqCommMethods;
    routed_methods = *plain_methods;
    routed_methods.putmessage = put_message;
    PqCommMethods = &routed_methods;
    statement_hooks_install();
    login_is_repeatable_hook = login_is_repeatable;
}

Buffer new_buffer() {
    Buffer buffer{};
    initStringInfo(&buffer.bytes);
    return buffer;
}

Buffer new_lasting_buffer() {
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    const Buffer buffer = new_buffer();
    MemoryContextSwitchTo(caller);
    return buffer;
}

void send_body_to_router(std::string_view body) { (void)put_plain(routing::message_type, body); }

std::string_view receive_from_router(std::size_t bytes_max, char type) {
    Buffer body = new_buffer();
    pq_startmsgread();
    const int received = pq_getbyte();
    if (received != EOF && received != type)
        reject_router_message();
    if (received == EOF || pq_getmessage(&body.bytes, static_cast<int>(bytes_max)) == EOF)
        proc_exit(0);
    return body.view();
}

void reject_router_message() {
    ereport(FATAL, (errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid message from pg_ha_router"),
                    errhint("If the router is of a later release, install that release on this server too.")));
}

void without_errors(void (*change)()) {
    const bool exits_on_error = std::exchange(ExitOnAnyError, true);
    QueryCancelHoldoffCount = QueryCancelHoldoffCount + 1;
    change();
    QueryCancelHoldoffCount = QueryCancelHoldoffCount - 1;
    ExitOnAnyError = exits_on_error;
}

char *c_string(std::string_view text) { return text.empty() ? pstrdup("") : pnstrdup(text.data(), text.size()); }

} // namespace pg_ha
