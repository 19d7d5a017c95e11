// SPDX-License-Identifier: PostgreSQL
//
// What becomes of a session, and of its unanswered requests, when it loses its backend.
//
// It must never send a request again that may have committed, and never report an error for one that has. Where the
// outcome is unknown, it ends the session without a message. A session never outlives a lock that it or another session
// of its client has lost.
#pragma once

#include "replayer.hpp"

namespace pg_ha::router {

enum class Loss {
    closed, // the backend has closed the connection, so all that the backend flushed has arrived
    silent, // it has failed, or the router has given it up
};

// The error of a session whose state was on a server that it had to leave.
Error cannot_move(std::string detail);

class Recovery {
public:
    Recovery(SessionCore &core, Replayer &replayer) : core_(core), replayer_(replayer) {}

    // Returns false if the client should get the server's error instead of another backend.
    bool takes_announced_loss(const routing::Unavailable &report);

    // For a session that has logged in.
    void lose_main(Loss loss, std::optional<routing::Unavailable> announced);

    // Another session of the same client has lost its guard. Returns false if this one is ending for that already.
    bool note_lost_guard_of_client();

    // Before each step of the session. It acts on a request that has arrived since the loss.
    void take_next_request();

    // True just after the loss of an idle client's transaction, which a request that is on its way can still finish.
    // The caller soon calls settle_transaction(), which replays the transaction or gives it up.
    [[nodiscard]] bool awaits_request() const { return awaits_request_; }
    void settle_transaction();

    // Both concern the next backend. A transaction is not lost while it continues on a standby, or can be replayed.
    [[nodiscard]] routing::Resume resume_request(bool is_main) const;
    [[nodiscard]] bool has_lost_transaction() const;

    // Takes the next backend's answer to the Resume.
    void resolve(const routing::Outcome &outcome);

    // True while the session must reclaim its advisory locks or LISTEN, in the login of a new backend.
    [[nodiscard]] bool has_ticket() const { return !ticket_.empty(); }
    void backend_logged_in() { release(ticket_); }

    // Returns how long the next primary is certain to reserve the ticket's locks, or 0.
    [[nodiscard]] std::uint32_t reclaim_timeout_ms() const {
        return has_ticket() && core_.has_guard() ? reclaim_timeout_ms_ : 0;
    }

    // The client has received all that it waits for.
    void note_answer(Place place);

    // The request, or the open transaction, continues on the primary.
    void take_over_from_reader(std::int64_t start_time);

    // Returns true once after a transaction from the standby could not be replayed.
    bool take_failed_read() { return std::exchange(has_failed_read_, false); }

    // The first returns false if the client waits for no answer. The second fails the requests that wait in the router.
    bool note_cancel() { return attempts_.cancelled = core_.has_request() && !conversation_.is_answered_so_far(); }
    void fail_waiting_requests();

    // Does nothing without a failure. The next backend fails the transaction.
    void give_up_replay(Replayer::Failure failure);

private:
    // Of the first unanswered request.
    struct Attempts {
        int interruptions = 0;
        int crashes = 0;
        bool cancelled = false;
        bool may_have_effects = false;
    };

    bool takes_commit(const routing::Outcome &outcome, const Unresolved &unresolved);
    void take_verdict(const routing::Outcome &outcome, const Unresolved &unresolved);
    void repeat_or_fail();
    bool lose_transaction();
    void end_after_loss(const char *reason, const std::optional<Error> &error);

    SessionCore &core_;
    Conversation &conversation_ = core_.conversation();
    Replayer &replayer_;
    Attempts attempts_;

    // From routing::Unavailable, until the next backend has logged in.
    std::string ticket_;
    std::uint32_t reclaim_timeout_ms_ = 0;

    // The session has no backend any more, and ends with this error at its next request.
    std::unique_ptr<Error> last_error_;

    bool awaits_request_ = false;
    bool ends_with_client_ = false;

    // The open transaction was lost because it could not leave its standby.
    bool has_left_standby_ = false;
    bool has_failed_read_ = false;
};

} // namespace pg_ha::router
