// SPDX-License-Identifier: PostgreSQL
//
// The open transaction as its client knows it: the session's state before it, its answered requests, and a digest of
// each answer. The Replayer repeats it on another backend. A transcript that lacks anything must say so, by an
// obstacle.
#pragma once

#include "answer_digest.hpp"
#include "replay_totals.hpp"
#include "requests.hpp"
#include "router/pool/session_state.hpp"

#include <memory>
#include <utility>
#include <vector>

namespace pg_ha::router {

class Transcript {
public:
    using Obstacle = routing::ReplayObstacle;
    static constexpr std::size_t bytes_max = std::size_t{1024} * 1024;

    // What a transaction has done, by the command tags and rows that its client has received.
    enum class Work : std::uint8_t { none, inserts, any };

    struct Step {
        std::string request{};
        AnswerDigest answer{};
        char status = 'T';

        // False for a read on a standby that no later answer depends on.
        bool is_compared = true;

        // The transaction has generated keys by the end of this step.
        bool follows_keys = false;

        Work work = Work::none; // up to the end of this step
    };

    explicit Transcript(ReplayTotals &totals) : totals_(totals) {}

    // Before the answer to a request outside a transaction block.
    void begin(const Request &request, const SessionState &state, bool on_standby);

    // Gives up if the rows exceed this size. Their digest would slow down a client that has not asked for replay.
    void limit_rows(std::size_t bytes) { record_->row_bytes_left = bytes; }

    // Both stop the recording.
    void clear();
    void give_up(Obstacle obstacle);

    // ---- these do nothing unless is_recording() ----

    // Each piece as it arrives, and before the request changes with it.
    void take_answer(const Piece &piece, const Request &request);
    void discard_answer();

    // The client has received an error.
    void note_error(std::string_view sqlstate, const Request &request);

    // Keeps what a client sends after CopyInResponse.
    void take_from_client(const Piece &piece);

    // The client has the answer to all of the request so far, and is in a transaction block.
    void end_step(const Request &request, char status);

    void before_change(const Statements &statements, std::string_view name);

    // Counts memory until the end of the transaction, and gives up if all sessions together have too much.
    void add_to_total(std::size_t bytes);

    // On a standby: from the current request on, the replay must give the same answers.
    void require_same_results();

    // ---- state ----

    [[nodiscard]] bool is_recording() const { return record_ != nullptr; }
    [[nodiscard]] bool is_of_standby() const { return on_standby_; }
    [[nodiscard]] bool can_replay() const { return record_ && !record_->steps.empty(); }
    [[nodiscard]] Obstacle obstacle() const { return obstacle_; }
    [[nodiscard]] std::size_t bytes() const { return record_ ? record_->bytes : 0; }

    // True if the transaction could be lost on its way to another backend.
    [[nodiscard]] bool is_at_risk() const { return !can_replay() || steps().back().is_compared; }

    // Returns each obstacle once.
    Obstacle take_new_obstacle() { return std::exchange(is_obstacle_new_, false) ? obstacle_ : Obstacle::none; }

    // ---- these need can_replay() ----

    [[nodiscard]] const std::vector<Step> &steps() const { return record_->steps; }
    [[nodiscard]] Work work() const { return steps().back().work; }
    [[nodiscard]] const AnswerDigest &unfinished_answer() const { return record_->current.answer; }
    [[nodiscard]] SessionState state_before(SessionState now) const;
    [[nodiscard]] bool needs_unnamed_statement() const { return record_->needs_unnamed; }

    // A list of routing::SealedKeys.
    [[nodiscard]] const std::string &keys() const { return record_->keys; }
    void replace_keys(std::string keys);

private:
    struct Record {
        std::vector<Step> steps;
        std::string keys;

        // Of the first unanswered request.
        Step current;
        std::string current_keys;
        bool has_tag = false;

        // The statements that the transaction has changed, as they were before.
        std::map<std::string, std::optional<Statement>, std::less<>> former_statements;
        std::size_t custom_settings_bytes = 0;
        bool needs_unnamed = true;

        bool compares = true;
        std::size_t bytes = 0;
        std::size_t row_bytes_left = SIZE_MAX;
        ShareOfTotal share;
    };

    void take_report(std::string_view body);

    // Gives up and returns false if that is too much.
    bool grow(std::size_t bytes);

    ReplayTotals &totals_;
    std::unique_ptr<Record> record_;
    Obstacle obstacle_ = Obstacle::none;
    bool is_obstacle_new_ = false;
    bool on_standby_ = false;
};

} // namespace pg_ha::router
