// SPDX-License-Identifier: PostgreSQL
//
// What becomes of a session, and of its unanswered requests, when it loses its backend. docs/router.md has these rules
// as a table.
#include "session.hpp"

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

Error cancellation() { return {"57014", "canceling statement due to user request"}; }

} // namespace

Error Session::cannot_move(std::string detail) {
    return {"57P01", "terminating connection because its server is gone and the session cannot move", std::move(detail),
            "Reconnect."};
}

void Session::server_lost(Place place, Loss loss) {
    if (!has_server(place))
        return;
    to_server(place).clear();
    if (place == main_)
        lose_main(loss);
    else if (split_)
        drop_reader();
    else
        stay();
    advance();
}

void Session::main_unavailable(const Piece &piece) {
    routing::Unavailable report;
    routing::decode_message(piece.body(), report);
    ticket_ = report.ticket;
    const bool can_recover = can_move() && (conversation_.can_resend() || conversation_.can_fail());
    if (report.ends_session || !forwards_ || (can_recover && attempts_.interruptions < interruptions_max))
        lose_main(Loss::closed, report);
    else
        main_piece(piece);
}

void Session::close_main() {
    if (is_served_by(main_))
        previous_ = main().id();
    if (sharing_ && main().is_logged_in())
        sharing_->has_lost_backend = true;
    main().log_out();
    forwards_ = false;
    conversation_.requests().expect_no_spare_ready();
    conversation_.flush_notifications(to_client);
    if (replay_)
        replay_->stop();
    if (split_) {
        required_ = position();
        split_->asks_position = false;
    }
    if (std::exchange(is_leaving_, false))
        second().log_out();
}

void Session::lose_main(Loss loss, std::optional<routing::Unavailable> announced) {
    const Backend::Reports &reports = main().reports();
    const bool was_serving = forwards_;
    const bool had_own_state = !sharing_ || was_serving || !sharing_->uses_unlogged_tables;
    const bool was_replaying = is_replaying();
    const bool has_crashed = loss == Loss::closed && !announced && !reports.announced_end;
    close_main();
    main().to_server.clear();
    if (!logged_in_) {
        withdraw_admission();
        if (!authentication_->can_repeat())
            end(Error{"57P03", "the server became unavailable during the login", "", "Connect again."});
        return;
    }
    if (was_serving && client_has_terminated_ && !announced)
        return end(std::nullopt);
    if (was_serving && has_request()) {
        unresolved_ = Unresolved{main().request_number(), main().search_from(), main().answer_key()};
        attempts_.interruptions++;
        attempts_.crashes += has_crashed ? 1 : 0;
        const bool has_only_waited =
            announced && announced->before_any_work && conversation_.requests().queue().size() == 1;
        // A standby writes no mark, and its report of an effect may not have arrived.
        attempts_.may_have_effects = reports.external_effects || (options_.read_only && loss == Loss::silent) ||
                                     (!conversation_.may_repeat() && !has_only_waited);
    }
    const bool moves = has_ticket() ? pin_of_router() == routing::Pin::none : can_move();
    if ((!moves && had_own_state) || (was_serving && conversation_.client_is_inside_message())) {
        const routing::PinText &reason = routing::text_of(moves ? routing::Pin::protocol : pin());
        const bool may_be_busy = !conversation_.requests().is_tracked();
        end_moving(reason.code, may_be_busy ? std::nullopt : std::optional(cannot_move(reason.reason)));
    } else if (was_serving && !unresolved_ && in_transaction() && reports.external_effects) {
        end_moving("outcome_unknown", unknown_effects());
    } else if (conversation_.holds_transaction_locks() && !has_ticket() && !unresolved_) {
        // Other connections may be working under these locks. A client that waits for an answer learns of it by that.
        end_moving(lost_locks().code, cannot_move(lost_locks().reason));
    } else if (route_ == Route::main) {
        yield_ = options_.read_only ? Yield::no : Yield::will;
        was_replaying ? note_lost_replay(has_crashed) : prepare_replay();
    }
}

void Session::resolve(const routing::Outcome &outcome) {
    if (has_ticket() && !outcome.takes_ticket)
        return end_moving(routing::text_of(pin()).code, cannot_move(routing::text_of(pin()).reason));
    if (outcome.continues_transaction) {
        // The router could not fail a request of a transaction that the backend continues.
        if (!conversation_.holds_transaction_locks() || attempts_.cancelled || !conversation_.can_resend())
            return end_moving(lost_locks().code, cannot_move(lost_locks().reason));
        attach_to(main(), {.continues_block = true, .pin = pin_of_router()});
    } else if (conversation_.holds_transaction_locks() && !unresolved_) {
        return end_moving(lost_locks().code, cannot_move(lost_locks().reason));
    }
    if (!unresolved_)
        return;
    // The effects may be those of a later request in a pipeline.
    const bool may_have_effects = attempts_.may_have_effects || outcome.external_effects;
    if (outcome.verdict != routing::Verdict::not_committed) {
        routing::AnswerEnd answer = outcome.answer;
        const std::optional<std::string> messages = routing::decrypt_answer(unresolved_->answer_key, answer.messages);
        answer.messages = messages ? *messages : std::string_view();
        if (outcome.verdict != routing::Verdict::committed || outcome.request != unresolved_->first_request ||
            !messages || !conversation_.complete(answer, to_client))
            return end_moving("outcome_unknown", std::nullopt);
        counters_.interrupted_requests["committed"]++;
        conversation_.position = main().reports().reached;
        replay_.reset();
        attempts_ = {};
    }
    unresolved_.reset();
    conversation_.discard_answer();
    if (!conversation_.is_busy())
        return;
    if (may_have_effects)
        end_moving("outcome_unknown", unknown_effects());
    else if (attempts_.crashes > crashes_max)
        end_moving("not_repeatable", unknown_resolution("Two backends have crashed while they ran the request."));
    else if (outcome.continues_transaction)
        counters_.interrupted_requests["repeated"]++;
    else
        repeat_or_fail();
}

// The requests have had no effect. Inside a transaction, the new backend fails them itself, and accepts a ROLLBACK.
void Session::repeat_or_fail() {
    if (attempts_.cancelled && (conversation_.can_fail() || conversation_.can_resend())) {
        counters_.interrupted_requests["failed"]++;
        return fail_waiting_requests();
    }
    if (conversation_.can_resend() || replay_) {
        counters_.interrupted_requests[replay_ ? "replayed" : in_transaction() ? "failed" : "repeated"]++;
        return;
    }
    if (!conversation_.can_fail())
        return end_moving("not_repeatable", cannot_move("Its requests were rolled back, and cannot be sent again."));
    counters_.interrupted_requests["failed"]++;
    const routing::LossText text = routing::text_of_loss(split_ && split_->was_given_up);
    conversation_.fail({"40001", text.message, routing::text_of(transcript().obstacle()).detail, text.hint}, to_client);
    attempts_ = {};
}

std::optional<Place> Session::cancel() {
    if (!logged_in_ || has_ended_)
        return std::nullopt;
    attempts_.cancelled = has_request();
    if (forwards_ || reader_is_answering())
        return forwards_ ? main_ : second_place();
    // A request that may have committed must wait for its outcome.
    if (!attempts_.cancelled || unresolved_)
        return std::nullopt;
    route_ == Route::reader ? return_to_primary("skipped") : fail_waiting_requests();
    advance();
    return std::nullopt;
}

// All of a pipeline fails, because its first request may have been a BEGIN.
void Session::fail_waiting_requests() {
    // The next backend may be continuing the transaction, and would keep its locks.
    if (conversation_.holds_transaction_locks())
        return end_moving(lost_locks().code, cancellation());
    // A backend that has the transaction would not know of the error.
    if (replay_ || (main().is_logged_in() && main().in_transaction()))
        give_up_replay(routing::ReplayObstacle::interrupted);
    while (has_request() && !has_ended_)
        conversation_.fail(cancellation(), to_client);
    attempts_ = {};
}

void Session::end_moving(const char *reason, const std::optional<Error> &error) {
    counters_.sessions_ended[reason]++;
    end(error);
}

} // namespace pg_ha::router
