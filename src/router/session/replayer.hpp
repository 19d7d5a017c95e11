// SPDX-License-Identifier: PostgreSQL
//
// An open transaction that has lost its backend, in a failover or on the split port, runs again on the main backend.
// The client's next request waits for that. A backend whose replay has not matched must never serve anything else.
// A replay sends one request at a time, so that nothing runs after the first difference, or outside the block.
#pragma once

#include "session_core.hpp"

namespace pg_ha::router {

class Replayer {
public:
    // The caller must call give_up() with it.
    using Failure = std::optional<routing::ReplayObstacle>;

    explicit Replayer(SessionCore &core) : core_(core) {}

    // The backend that has the transaction is about to be closed.
    void note_last_locks();

    // True if only the client's next request can show whether the transaction is replayed.
    [[nodiscard]] bool depends_on_next_request() const { return only_finishes_work() && !core_.has_request(); }

    // The backend that had the transaction is gone. `start_time` is that of a transaction on a standby.
    void prepare(bool can_move, std::int64_t start_time);

    Failure start();
    Failure take_answer(const Piece &piece);

    // The replay's backend is closed, and the next one starts over.
    Failure note_lost_backend(bool has_crashed);

    // Returns true if the client has a part of an answer, which the replay would have continued.
    bool give_up(routing::ReplayObstacle obstacle);

    // The transaction has committed, or the session has ended.
    void discard() { replay_.reset(); }

    // Updates the metric of transactions that could not be replayed.
    void count_unprotected();

    [[nodiscard]] bool has_replay() const { return replay_ != nullptr; }
    [[nodiscard]] bool is_running() const { return replay_ && replay_->attempt.stage == Stage::running; }

    // Returns the state that the next backend needs.
    [[nodiscard]] const SessionState &state() const {
        return replay_ ? replay_->state_before : core_.conversation().state();
    }

    // ---- the replays of other sessions ----

    // A waiting request could take the locks that another session's transaction had, and change what it has seen. So
    // after the loss of a backend, the next request lets the replays of other sessions go first.
    void yield_next_request() { yield_ = core_.options().read_only ? Yield::no : Yield::will; }
    bool must_yield();

    // While this is true, the caller calls check_others() now and then.
    [[nodiscard]] bool waits_for_others() const { return yield_ == Yield::waits; }
    void check_others(bool has_timed_out);

private:
    enum class Yield { no, will, waits };
    enum class Stage { unstarted, has_plan, running };

    // Of one backend.
    struct Attempt {
        Stage stage = Stage::unstarted;
        std::size_t step = 0;
        AnswerDigest answer{};
        std::string new_keys{};
    };

    // The data of State::replaying. The transcript must not change before the replay ends.
    struct Replay {
        SessionState state_before;
        std::string unfinished; // the request of whose answer the client has a part
        std::int64_t start_time = 0;
        int losses = 0;
        bool keeps_keys = false;
        routing::Position locked_since{}; // see routing::Attach
        Attempt attempt;
        ShareOfTotal share;
    };

    [[nodiscard]] bool only_finishes() const;
    [[nodiscard]] bool only_finishes_work() const;
    [[nodiscard]] bool is_client_finishing() const;
    Failure compare(const Piece &piece);
    Failure differs(bool follows_keys);
    Failure finish();

    SessionCore &core_;
    Transcript &transcript_ = core_.conversation().transcript();
    std::unique_ptr<Replay> replay_;
    Yield yield_ = Yield::no;

    // The original transaction had all the locks of its answered requests when the WAL ended here.
    routing::Position locked_at_;
};

} // namespace pg_ha::router
