// SPDX-License-Identifier: PostgreSQL
#include "resume.hpp"

#include "core/planted.hpp"
#include "departure.hpp"
#include "routed/link/link.hpp"
#include "routed/link/lost_transaction.hpp"
#include "routed/link/positions.hpp"
#include "routed/outcome/outcome_search.hpp"
#include "routed/state/session_settings.hpp"
#include "routing/decisions.hpp"
#include "session/outcome.hpp"
#include "shared/errcodes.hpp"
#include "shared/refusal.hpp"
#include "shared/sessions.hpp"

#include <csignal>

namespace pg_ha {

namespace {

constexpr uint64 replay_wait_ns = UINT64CONST(250000000);
constexpr uint64 previous_backend_wait_ns = UINT64CONST(1000000000);

[[noreturn]] void try_again(const char *reason) {
    ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW), errmsg("cannot resume a session yet: %s", reason)));
}

pid_t backend_of(const routing::ConnectionId &connection) {
    for (SessionSlot &slot : session_slots()) {
        const auto pid = static_cast<pid_t>(routed_pid_of(slot));
        if (pid != 0 && pid != MyProcPid && slot.connection == connection &&
            slot.login_role == GetAuthenticatedUserId())
            return pid;
    }
    return 0;
}

// If only the connection has failed, the previous backend could still commit, and it holds locks.
void end_previous_backend(const routing::ConnectionId &connection) {
    const pid_t pid = backend_of(connection);
    if (pid == 0)
        return;
    kill(pid, SIGTERM);
    for (const uint64 end = boot_now_ns() + previous_backend_wait_ns; backend_of(connection) != 0; nap())
        if (boot_now_ns() >= end)
            try_again("its previous backend has not exited");
}

// What a read-only session has seen beyond a failover's fork was never acknowledged, so that session goes on.
void require_position(const routing::Position &position) {
    Place place = place_of(position);
    for (const uint64 end = boot_now_ns() + replay_wait_ns; place == Place::not_yet; place = place_of(position)) {
        if (boot_now_ns() >= end)
            try_again("this server has replayed less WAL than the session has seen");
        nap();
    }
    if (place == Place::nowhere && !routed.request.read_only && !planted(Bug::session_moves_without_commit))
        ereport(FATAL,
                (errcode(errcode_transaction_lost), errmsg("terminating connection: its last commit was lost"),
                 errdetail("The primary failed before another server had received the commit."),
                 errhint("Only commits with pg_ha.synchronous = on and synchronous_commit = on survive a failover.")));
}

} // namespace

void resume_session(std::string_view body) {
    routing::Resume resume;
    if (!routing::decode_message(body, resume))
        reject_router_message();
    MemoryContext caller = CurrentMemoryContext;
    const bool exits_on_error = std::exchange(ExitOnAnyError, true);
    StartTransactionCommand();
    end_previous_backend(resume.previous);
    routing::Outcome outcome;
    if (resume.first_unanswered != 0 && !routed.request.read_only && !planted(Bug::outcome_not_searched)) {
        // As in ha_transaction_outcome(), no later failover may change the answer.
        confirm_wal_with_quorum(FATAL, ERRCODE_CANNOT_CONNECT_NOW);
        outcome = search_outcome(resume);
    }
    if (outcome.verdict == routing::Verdict::committed)
        report_position(current_position());
    outcome.takes_ticket = true;
    outcome.continues_transaction = has_transaction(resume.ticket);
    send_to_router(outcome); // the client gets its answer even if the rest fails
    require_position(resume.position);
    restore_settings(resume.settings);
    CommitTransactionCommand();
    if (!resume.ticket.empty())
        reclaim(resume.ticket);
    ReportChangedGUCOptions();
    ExitOnAnyError = exits_on_error;
    MemoryContextSwitchTo(caller);
    if (routing::has_lost_transaction(resume, outcome))
        expect_lost_transaction(resume.has_left_standby, resume.replay_obstacle);
}

} // namespace pg_ha
