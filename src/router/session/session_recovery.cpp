// SPDX-License-Identifier: PostgreSQL
//
// What becomes of a session, and of its unanswered requests, when it loses its backend. docs/router.md has these rules
// as a table.
#include "session.hpp"

namespace pg_ha::router {

namespace {

// A request that crashes its backend must not go on to crash every server.
constexpr int crashes_max = 1;

Error cannot_move(std::string detail) {
    return {"57P01", "terminating connection because its server is gone and the session cannot move", std::move(detail),
            "Reconnect."};
}

} // namespace

void Session::server_lost(Loss loss) {
    if (!connected_)
        return;
    output.to_server.clear();
    if (is_attached())
        return backend_failed(loss);
    disconnect();
    if (!logged_in_ && !authentication_.can_repeat())
        end(Error{"57P03", "the server became unavailable during the login", "", "Connect again."});
    else if (logged_in_ && !can_move())
        end_moving(routing::text_of(pin()).code, cannot_move(routing::text_of(pin()).reason));
}

void Session::backend_failed(Loss loss) {
    disconnect();
    if (conversation_.is_busy() && !conversation_.is_skipping()) {
        unresolved_ = Unresolved{ready_count_, search_from_};
        attempts_.interruptions++;
        attempts_.crashes += loss == Loss::closed && !end_was_announced_ ? 1 : 0;
        // A standby writes no mark, and its report of an effect may not have arrived.
        external_effects_ = external_effects_ || (options_.read_only && loss == Loss::silent);
    }
    if (can_move() && !conversation_.client_is_inside_message())
        return;
    const routing::Pin reason = can_move() ? routing::Pin::protocol : pin();
    const bool may_be_busy = !conversation_.requests().is_tracked();
    end_moving(routing::text_of(reason).code,
               may_be_busy ? std::nullopt : std::optional(cannot_move(routing::text_of(reason).reason)));
}

void Session::resolve(const routing::Outcome &outcome) {
    if (!unresolved_)
        return;
    external_effects_ = external_effects_ || outcome.external_effects;
    if (outcome.verdict != routing::Verdict::not_committed) {
        if (outcome.verdict != routing::Verdict::committed || outcome.request != unresolved_->first_request ||
            !conversation_.complete(outcome.answer, output.to_client))
            return end_moving("outcome_unknown", std::nullopt);
        counters_.interrupted_requests["committed"]++;
        attempts_ = {};
    }
    unresolved_.reset();
    conversation_.discard_answer();
    if (conversation_.is_busy())
        repeat_or_fail();
}

// The requests have not committed. Inside a transaction, the new backend fails them itself, and accepts a ROLLBACK.
void Session::repeat_or_fail() {
    const bool may_repeat = conversation_.may_repeat() && !external_effects_ && attempts_.crashes <= crashes_max;
    const bool fails_anyway = conversation_.in_transaction() && conversation_.requests().queue().size() == 1;
    if ((fails_anyway || (may_repeat && !attempts_.cancelled)) && conversation_.can_resend()) {
        counters_.interrupted_requests[conversation_.in_transaction() ? "failed" : "repeated"]++;
        return;
    }
    if (!conversation_.can_fail())
        return end_moving("not_repeatable", cannot_move("Its requests were rolled back, and cannot be sent again."));
    counters_.interrupted_requests["failed"]++;
    conversation_.fail(attempts_.cancelled
                           ? Error{"57014", "canceling statement due to user request"}
                           : Error{"40001", "the transaction was rolled back because its server failed or was replaced",
                                   "", "The session continues on another backend. Retry the transaction."},
                       output.to_client);
    attempts_ = {};
}

void Session::end_moving(const char *reason, const std::optional<Error> &error) {
    counters_.sessions_ended[reason]++;
    end(error);
}

} // namespace pg_ha::router
