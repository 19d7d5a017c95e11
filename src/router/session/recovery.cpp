// SPDX-License-Identifier: PostgreSQL
#include "recovery.hpp"

#include "routing/encrypted_answer.hpp"

namespace pg_ha::router {

namespace {

// A request that crashes its backend must not go on to crash every server.
constexpr int crashes_max = 1;

// After as many, the client gets the server's own error.
constexpr int interruptions_max = 5;

// SQLSTATE 40001 would ask the client for the second attempt that the router dare not make.
Error unknown_resolution(const char *detail) {
    return {"08007", "terminating connection because its server failed or was replaced during a transaction", detail,
            "The transaction was rolled back in this database. Check its other effects before you run it again."};
}

Error unknown_effects() { return unknown_resolution("The transaction may have had effects outside the database."); }

const routing::PinText &lost_locks() { return routing::text_of(routing::Pin::transaction_locks); }

Error lost_guard_of_client() {
    return {"57P01", "terminating connection because another session of the same client has lost a lock",
            "A session with the same role, database and address has lost a lock or the rows of an unlogged table.",
            "Reconnect, and take the lock again before you continue."};
}

Error cancellation() { return {"57014", "canceling statement due to user request"}; }

} // namespace

Error cannot_move(std::string detail) {
    return {"57P01", "terminating connection because its server is gone and the session cannot move", std::move(detail),
            "Reconnect."};
}

// ---- the loss ----

bool Recovery::takes_announced_loss(const routing::Unavailable &report) {
    ticket_ = report.ticket;
    reclaim_timeout_ms_ = report.reclaim_timeout_ms;
    return report.ends_session || !core_.is(State::forwarding) || attempts_.interruptions < interruptions_max;
}

void Recovery::lose_main(Loss loss, std::optional<routing::Unavailable> announced) {
    const Backend &lost = core_.main();
    const bool was_serving = core_.is(State::forwarding);
    // Unlogged tables belong to the server. PoolClient::note_server() ends the session if that changes.
    const bool had_own_state = !core_.remembers_unlogged_tables();
    const bool has_crashed = loss == Loss::closed && !announced && !lost.reports().announced_end;
    if (was_serving && conversation_.has_unfinished_request() && core_.may_interpose())
        conversation_.end_unfinished_request();
    if (was_serving && core_.has_request()) {
        core_.enter(State::resolving);
        attempts_.interruptions++;
        attempts_.crashes += has_crashed ? 1 : 0;
        const bool has_only_waited =
            announced && announced->before_any_work && conversation_.requests().queue().size() == 1;
        // A standby writes no mark, and its report of an effect may not have arrived.
        attempts_.may_have_effects = lost.reports().external_effects ||
                                     (core_.options().read_only && loss == Loss::silent) ||
                                     (!conversation_.mobility().may_repeat && !has_only_waited);
    }
    replayer_.note_last_locks();
    core_.close_main();
    // No other session may be repeated while this one waits for its outcome, or reclaims its locks only to end.
    const bool ends_anyway = core_.in_transaction() && !conversation_.holds_transaction_locks() &&
                             conversation_.mobility().ends_with_transaction;
    if (core_.has_guard() && (!has_ticket() || ends_anyway))
        core_.note_lost_guard();
    const bool is_resolving = core_.is(State::resolving);
    const bool moves = has_ticket() ? core_.pin_of_router() == routing::Pin::none : core_.can_move();
    if (was_serving && core_.client_has_terminated() && !announced) {
        core_.end(std::nullopt);
    } else if ((!moves && had_own_state) || (was_serving && conversation_.client_is_inside_message())) {
        const routing::Pin hidden = conversation_.mobility().hidden_pin;
        const routing::Pin own = hidden != routing::Pin::none ? hidden : core_.pin();
        const routing::PinText &reason = routing::text_of(moves ? routing::Pin::protocol : own);
        const bool may_be_busy = !conversation_.requests().is_tracked();
        end_after_loss(reason.code, may_be_busy ? std::nullopt : std::optional(cannot_move(reason.reason)));
    } else if (was_serving && !is_resolving && core_.in_transaction() && lost.reports().external_effects) {
        end_after_loss("outcome_unknown", unknown_effects());
    } else if (conversation_.holds_transaction_locks() && !has_ticket() && !is_resolving) {
        // Other connections may be working under these locks. A request first needs its outcome, in resolve().
        core_.end(lost_locks().code, cannot_move(lost_locks().reason));
    } else if (ends_with_client_ && !is_resolving) {
        end_after_loss(routing::text_of_lost_guard.code, lost_guard_of_client());
    } else if (!core_.is_for_reader()) {
        replayer_.yield_next_request();
        if (replayer_.has_replay())
            return give_up_replay(replayer_.note_lost_backend(has_crashed));
        awaits_request_ = !has_ticket() && replayer_.depends_on_next_request();
        if (!awaits_request_)
            settle_transaction();
    }
}

void Recovery::settle_transaction() {
    awaits_request_ = false;
    replayer_.prepare(core_.can_move() && !has_ticket(), 0);
    // A request first needs its outcome, and a ticket may carry the transaction.
    if (!core_.is(State::resolving) && !has_ticket() && has_lost_transaction())
        lose_transaction();
}

bool Recovery::note_lost_guard_of_client() {
    const bool is_new = !ends_with_client_ && !last_error_;
    ends_with_client_ = true;
    core_.note_lost_guard(true);
    return is_new;
}

void Recovery::take_next_request() {
    if (last_error_ && conversation_.is_busy())
        core_.end(*last_error_);
    else if (awaits_request_ && core_.has_request() && !core_.has_ended())
        settle_transaction();
}

// Returns true if the session ends. The caller knows that no unanswered request has committed.
bool Recovery::lose_transaction() {
    if (core_.has_ended() || last_error_)
        return true;
    core_.note_lost_transaction(routing::text_of_lost_transaction.code);
    if (!conversation_.mobility().ends_with_transaction)
        return false;
    end_after_loss(
        routing::text_of_lost_transaction.code,
        Error{"57P01", std::string("terminating connection: ") + routing::text_of_loss(has_left_standby_).message,
              routing::text_of(conversation_.transcript().obstacle()).detail, "Reconnect, and retry the transaction."});
    return true;
}

// A driver whose connection closes between two statements may reconnect, and commit the rest of the transaction alone.
// So the error answers the next request, unless the client must hear at once of a lost lock or LISTEN.
void Recovery::end_after_loss(const char *reason, const std::optional<Error> &error) {
    const bool may_hide_lock =
        conversation_.may_hold_session_locks() && !core_.main().has(routing::finishes_transactions);
    const bool is_urgent = core_.has_lock() || core_.has_pin(bit_of(routing::Pin::listen)) || may_hide_lock;
    if (!error || is_urgent || !core_.in_transaction() || conversation_.is_busy())
        return core_.end(reason, error);
    core_.count_end(reason);
    last_error_ = std::make_unique<Error>(*error);
    awaits_request_ = false;
    replayer_.discard();
    core_.close_main();
    core_.second().log_out();
    core_.enter(State::detached);
}

void Recovery::take_over_from_reader(std::int64_t start_time) {
    conversation_.discard_answer();
    const bool can_continue = conversation_.can_resend() && !attempts_.cancelled;
    if (can_continue)
        replayer_.prepare(core_.can_move() && !has_ticket(), start_time);
    if (!core_.in_transaction())
        conversation_.transcript().clear();
    else if (!replayer_.has_replay())
        give_up_replay(routing::ReplayObstacle::protocol);
    if (!can_continue && !core_.has_ended()) {
        has_left_standby_ = true;
        repeat_or_fail();
        has_left_standby_ = core_.in_transaction();
    }
}

// ---- the next backend ----

bool Recovery::has_lost_transaction() const {
    return core_.in_transaction() && !core_.is_for_reader() && !replayer_.has_replay() &&
           !is_injected(InjectedBug::lost_transaction_continues);
}

routing::Resume Recovery::resume_request(bool is_main) const {
    routing::Resume resume{.settings = conversation_.state().settings,
                           .position = conversation_.position(),
                           .in_transaction = is_main && has_lost_transaction(),
                           .previous = core_.previous_backend(),
                           .has_left_standby = has_left_standby_,
                           .ticket = ticket_,
                           .replay_obstacle = conversation_.transcript().obstacle()};
    if (replayer_.has_replay() && core_.options().read_only)
        resume.position = core_.position();
    if (const auto &unresolved = core_.unresolved(); unresolved && !is_injected(InjectedBug::outcome_not_searched)) {
        resume.first_unanswered = unresolved->first_request;
        resume.search_from = unresolved->search_from;
    }
    return resume;
}

// Returns true if the client has got the whole answer to the request that has committed.
bool Recovery::takes_commit(const routing::Outcome &outcome, const Unresolved &unresolved) {
    routing::AnswerEnd answer = outcome.answer;
    const std::optional<std::string> messages = routing::decrypt_answer(unresolved.answer_key, answer.messages);
    if (outcome.verdict != routing::Verdict::committed || outcome.request != unresolved.first_request || !messages)
        return false;
    answer.messages = *messages;
    return conversation_.complete(answer);
}

void Recovery::resolve(const routing::Outcome &outcome) {
    const bool was_resolving = core_.is(State::resolving);
    if (const auto &unresolved = core_.unresolved())
        take_verdict(outcome, *unresolved);
    if (core_.has_ended())
        return;
    if (ends_with_client_)
        return core_.end(routing::text_of_lost_guard.code, lost_guard_of_client());
    // The router could not fail a request of a transaction that the backend continues.
    const bool can_continue =
        conversation_.holds_transaction_locks() && !attempts_.cancelled && conversation_.can_resend();
    const bool has_lost_locks = outcome.continues_transaction ? !can_continue : conversation_.holds_transaction_locks();
    if (has_lost_locks && !is_injected(InjectedBug::busy_lock_holder_spared))
        return core_.end(lost_locks().code, cannot_move(lost_locks().reason));
    if (outcome.continues_transaction)
        core_.attach(core_.main(), replayer_.state(), {.continues_block = true, .pin = core_.pin_of_router()});
    else if (has_lost_transaction() && lose_transaction())
        return;
    if (!was_resolving || !conversation_.is_busy())
        return;
    if (outcome.continues_transaction)
        core_.counters().interrupted_requests["repeated"]++;
    else
        repeat_or_fail();
}

// Afterwards the session has ended, or its remaining requests have had no effect.
void Recovery::take_verdict(const routing::Outcome &outcome, const Unresolved &unresolved) {
    // The effects may be those of a later request in a pipeline.
    const bool may_have_effects = attempts_.may_have_effects || outcome.external_effects;
    if (outcome.verdict != routing::Verdict::not_committed) {
        if (!takes_commit(outcome, unresolved))
            return core_.end("outcome_unknown", std::nullopt);
        core_.counters().interrupted_requests["committed"]++;
        conversation_.note_reached(core_.main().reports().reached);
        replayer_.discard();
        attempts_ = {};
    }
    if (is_injected(InjectedBug::wrong_change_of_state))
        core_.enter(State::forwarding);
    core_.enter(replayer_.has_replay() ? State::replaying : State::detached);
    conversation_.discard_answer();
    if (!conversation_.is_busy())
        return;
    if (may_have_effects)
        core_.end("outcome_unknown", unknown_effects());
    else if (attempts_.crashes > crashes_max)
        core_.end("not_repeatable", unknown_resolution("Two backends have crashed while they ran the request."));
}

// ---- requests that have had no effect ----

void Recovery::note_answer(Place place) {
    attempts_ = {};
    if (place == core_.main_place())
        has_left_standby_ = false;
}

// Inside a transaction, the new backend fails the requests itself, and accepts a ROLLBACK.
void Recovery::repeat_or_fail() {
    Counters::ByLabel &interrupted = core_.counters().interrupted_requests;
    if (attempts_.cancelled && (conversation_.can_fail() || conversation_.can_resend())) {
        interrupted["failed"]++;
        return fail_waiting_requests();
    }
    if (conversation_.can_resend() || replayer_.has_replay()) {
        interrupted[replayer_.has_replay() ? "replayed" : core_.in_transaction() ? "failed" : "repeated"]++;
        return;
    }
    if (!conversation_.can_fail())
        return core_.end("not_repeatable", cannot_move("Its requests were rolled back, and cannot be sent again."));
    interrupted["failed"]++;
    if (lose_transaction())
        return;
    const routing::LossText text = routing::text_of_loss(has_left_standby_);
    conversation_.fail(
        {"40001", text.message, routing::text_of(conversation_.transcript().obstacle()).detail, text.hint});
    attempts_ = {};
}

// All of a pipeline fails, because its first request may have been a BEGIN.
void Recovery::fail_waiting_requests() {
    invariant(!core_.is(State::forwarding) && !core_.is(State::resolving), "no request fails that may commit");
    // The next backend may be continuing the transaction, and would keep its locks.
    if (conversation_.holds_transaction_locks())
        return core_.end(lost_locks().code, cancellation());
    // A backend that has the transaction would not know of the error.
    if (replayer_.has_replay() || (core_.main().is_logged_in() && core_.main().in_transaction()))
        give_up_replay(routing::ReplayObstacle::interrupted);
    while (core_.has_request() && !core_.has_ended())
        conversation_.fail(cancellation());
    attempts_ = {};
}

void Recovery::give_up_replay(Replayer::Failure failure) {
    if (!failure)
        return;
    if (conversation_.transcript().is_of_standby())
        has_left_standby_ = has_failed_read_ = true;
    const bool had_begun_answer = replayer_.give_up(*failure);
    core_.close_main();
    if (core_.in_transaction() && !core_.is(State::resolving) && lose_transaction())
        return;
    if (had_begun_answer && !(attempts_.cancelled && conversation_.can_fail()))
        repeat_or_fail();
}

} // namespace pg_ha::router
