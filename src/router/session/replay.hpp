// SPDX-License-Identifier: PostgreSQL
//
// Repeats a Transcript on another backend, and compares the answers. It is a pure state machine. It sends one request
// at a time, so that nothing runs after the first difference, or outside the transaction block.
#pragma once

#include "transcript.hpp"

namespace pg_ha::router {

class Replay {
public:
    enum class Progress {
        continues,
        matches,    // the backend has the client's transaction, and its further messages are for the client
        needs_keys, // the caller must close the backend, and start again on another
        fails,      // with obstacle(); the caller must close the backend
    };

    // Each call takes the same transcript, which must not change before the replay ends. `unfinished` is the request
    // of whose answer the client has a part, or empty.
    Replay(const Transcript &transcript, const SessionState &now, std::string unfinished);

    // What each backend needs before start(). The plan is returned once for each backend.
    [[nodiscard]] const SessionState &state_before() const { return state_before_; }
    routing::ReplayPlan take_plan(const Transcript &transcript);

    void start(const Transcript &transcript, std::string &to_server);
    Progress take_answer(Transcript &transcript, const Piece &piece, std::string &to_server);

    // The backend is closed.
    void stop() { attempt_ = {}; }

    [[nodiscard]] bool is_running() const { return attempt_.is_running; }
    [[nodiscard]] bool keeps_keys() const { return keeps_keys_; }
    [[nodiscard]] bool continues_answer() const { return !unfinished_.empty(); }
    [[nodiscard]] Transcript::Obstacle obstacle() const { return obstacle_; }

private:
    struct Attempt {
        bool has_plan = false;
        bool is_running = false;
        std::size_t step = 0;
        AnswerDigest answer{};
        std::string new_keys{};
    };

    Progress take_unfinished_answer(Transcript &transcript, const Piece &piece);
    Progress differs(bool follows_keys);
    Progress finish(Transcript &transcript);

    SessionState state_before_;
    std::string unfinished_;
    Attempt attempt_;
    bool keeps_keys_ = false;
    Transcript::Obstacle obstacle_ = Transcript::Obstacle::different_answer;
    ShareOfTotal share_;
};

} // namespace pg_ha::router
