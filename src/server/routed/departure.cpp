// SPDX-License-Identifier: PostgreSQL
//
// A departure runs in an exit callback, because SIGTERM reaches a backend in any state: idle, in a transaction, or in a
// wait. Callbacks run in reverse order, so this one precedes those that end LISTEN and release the locks.
#include "departure.hpp"

#include "core/planted.hpp"
#include "member/upgrade_marks.hpp"
#include "routed/state/advisory_locks.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/session_objects.hpp"
#include "routed/state/transaction_locks.hpp"
#include "routing/reservation_record.hpp"
#include "session/reservation_gates.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/refusal.hpp"
#include "shared/sessions.hpp"
#include "shared/wake_sources.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "commands/async.h"
#include "storage/ipc.h"
#include "utils/timeout.h"
}

#include <sys/socket.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// A Resume must also hold 64 kB of settings.
constexpr std::size_t ticket_lists_bytes_max = std::size_t{128} * 1024;

routing::Unavailable departure_report;
volatile sig_atomic_t departure_has_timed_out = 0;

// The ticket whose transaction has yet to continue.
Buffer awaited_ticket;

// Runs in a signal handler. An exiting backend ignores SIGTERM, so only this ends a write to a router that hangs.
void time_out_departure() {
    departure_has_timed_out = 1;
    shutdown(MyProcPort->sock, SHUT_RDWR);
}

std::string_view refuse_ticket(const char *reason) {
    ereport(LOG_SERVER_ONLY, (errmsg("pg_ha: a routed session cannot keep its locks or LISTEN: %s", reason)));
    return {};
}

std::string_view new_ticket() {
    char nonce[16];
    if (!pg_strong_random(nonce, sizeof(nonce)))
        elog(ERROR, "could not generate a random number");
    Buffer ticket = new_buffer();
    routing::encode_fields(
        ticket, routing::Ticket{{nonce, sizeof(nonce)}, answered_locks(), listened_channels(), carried_transaction()});
    return ticket.view();
}

// Returns the ticket, or nothing if the session must end.
std::string_view reserve_session_state() {
    Buffer locks = new_buffer();
    encode_advisory_locks(&locks, LockScope::session);
    // The router may send the request again, which would change the locks twice.
    if (locks.view() != answered_locks())
        return refuse_ticket("its unfinished request has acquired or released a lock");
    routing::CarriedTransaction transaction;
    (void)routing::decode_fields(carried_transaction(), transaction);
    const Reserved what = (locks.view().empty() && transaction.advisory_locks.empty() ? 0 : reserved_locks) |
                          (listened_channels().empty() ? 0 : reserved_notifications) |
                          (transaction.table_locks.empty() ? 0 : reserved_tables);
    const std::string_view ticket = new_ticket();
    if (!lease_holds())
        return refuse_ticket("the lease has ended");
    if (!fits_in_ticket() || !reserve(ticket, what, transaction.table_locks))
        return refuse_ticket("there are too many of them");
    for (; !clear_gates(what); nap())
        if (departure_has_timed_out)
            return refuse_ticket("a transaction with notifications or advisory locks has not ended");
    // A successor gets all WAL that was flushed under the lease: the reservation, and each commit that has notified.
    XLogFlush(end_of_last_record());
    if (!lease_holds())
        return refuse_ticket("the lease has ended");
    return ticket;
}

// Closing a socket with unread input resets the connection, which can discard the ticket.
void wait_for_router_to_close() {
    char discarded[8192];
    while (!departure_has_timed_out) {
        const ssize_t size = recv(MyProcPort->sock, discarded, sizeof(discarded), MSG_DONTWAIT);
        if (size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR))
            return;
        if (size < 0)
            nap();
    }
}

void start_departure_timeout() {
    enable_timeout_after(RegisterTimeout(USER_TIMEOUT, time_out_departure), departure_timeout_ms());
}

void send_ticket(std::string_view ticket) {
    if (!ticket.empty()) {
        notifyInterruptPending = !planted(Bug::last_notifications_dropped);
        ProcessNotifyInterrupt(false);
    }
    departure_report.ticket = ticket;
    departure_report.reclaim_timeout_ms = guc_reclaim_timeout_ms;
    send_to_router(departure_report);
    pq_flush();
    wait_for_router_to_close();
    disable_all_timeouts(false);
}

// The rollback releases the transaction's locks, so they are reserved first. A request that has only just begun is
// rolled back too, and the router sends it again.
void depart_with_transaction(int /*status*/, Datum /*argument*/) {
    disable_all_timeouts(false);
    MemoryContextSwitchTo(TopMemoryContext);
    start_departure_timeout();
    const std::string_view ticket = reserve_session_state();
    AbortOutOfAnyTransaction();
    end_brief_state();
    send_ticket(ticket);
}

void depart(int /*status*/, Datum /*argument*/) {
    AbortOutOfAnyTransaction();
    disable_all_timeouts(false);
    end_brief_state();
    StartTransactionCommand();
    (void)note_channels();
    CommitTransactionCommand();
    MemoryContextSwitchTo(TopMemoryContext);
    // A shutdown signals all backends at once, and a reservation would block the transactions that may still finish.
    for (const TimestampTz since = GetCurrentTimestamp(); transactions_may_finish(Drained::routed_sessions, since);)
        nap();
    start_departure_timeout();
    send_ticket(reserve_session_state());
}

[[noreturn]] void fail_reclaim(const char *detail, const char *hint) {
    ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE),
                    errmsg("terminating connection because its locks or LISTEN could not be restored"),
                    errdetail("%s", detail), errhint("%s", hint)));
}

[[noreturn]] void fail_without_reservation() {
    fail_reclaim("This server has no reservation for the session. Other sessions may have taken its locks, or sent "
                 "notifications.",
                 "Reconnect. If the router was only slow, raise pg_ha.reclaim_timeout.");
}

[[noreturn]] void fail_for_taken_lock() {
    fail_reclaim("Another session has taken one of the locks on this server while it was a standby.",
                 "Reconnect. Take advisory locks only on the primary.");
}

// Only a switchover has checked that the next primary can continue a transaction.
bool may_carry_transaction() {
    return !carried_transaction().empty() && session_table->carries_transactions && is_asked_to_leave() &&
           !postmaster_stops();
}

} // namespace

bool fits_in_ticket() { return answered_locks().size() + listened_channels().size() <= ticket_lists_bytes_max; }

// A session whose router knows of no pin moves without a ticket. No reservation outlasts a major upgrade.
bool begin_departure(const routing::Unavailable &report) {
    SessionSlot *slot = own_session_slot();
    if (!report.ends_session || proc_exit_inprogress || !can_depart(slot) || slot->pin == routing::Pin::none ||
        !lease_holds() || access(upgrade_stop_file, F_OK) == 0)
        return false;
    if (holds_transaction_locks() && !may_carry_transaction())
        return false;
    departure_report = report;
    before_shmem_exit(holds_transaction_locks() ? depart_with_transaction : depart, 0);
    return true;
}

bool has_transaction(std::string_view ticket) {
    routing::Ticket content;
    return routing::decode_fields(ticket, content) && !content.transaction.empty();
}

void reclaim(std::string_view ticket) {
    routing::Ticket content;
    if (!has_reservation(ticket) || !routing::decode_fields(ticket, content))
        fail_without_reservation();
    StartTransactionCommand();
    if (!acquire_advisory_locks(content.locks, LockScope::session))
        fail_for_taken_lock();
    for (routing::ListenedChannel channel; routing::decode(content.channels, channel);)
        Async_Listen(c_string(channel.name));
    CommitTransactionCommand();
    // LISTEN takes effect only at the commit, so the reservation must have lasted until now.
    if (!content.transaction.empty())
        emptied(&awaited_ticket)->append(ticket.data(), ticket.size());
    else if (!end_reservation(ticket))
        fail_without_reservation();
    session_pins.holds_transaction_locks = awaits_carried_transaction();
    note_lock_change();
    note_session_state(routing::Pin::listen);
}

bool awaits_carried_transaction() { return !awaited_ticket.view().empty(); }

// Any error ends the session, whose client believes that it has the locks.
void reclaim_transaction(const Node *statement) {
    if (!awaits_carried_transaction())
        return;
    routing::Ticket content;
    if (!IsA(statement, TransactionStmt) || !routing::decode_fields(awaited_ticket.view(), content))
        reject_router_message();
    const bool exits_on_error = std::exchange(ExitOnAnyError, true);
    if (!has_reservation(awaited_ticket.view()))
        fail_without_reservation();
    if (!continue_transaction(content.transaction))
        fail_for_taken_lock();
    if (!end_reservation(awaited_ticket.view()))
        fail_without_reservation();
    emptied(&awaited_ticket);
    ExitOnAnyError = exits_on_error;
}

} // namespace pg_ha
