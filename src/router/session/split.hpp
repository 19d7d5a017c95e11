// SPDX-License-Identifier: PostgreSQL
//
// Read/write splitting: which of its two backends gets a session's request. The standby is tried first, and decides.
// Whatever it declines, fails or leaves unanswered goes to the primary, and the client sees only that answer.
#pragma once

#include "recovery.hpp"

#include <set>

namespace pg_ha::router {

class Split {
public:
    Split(SessionCore &core, Recovery &recovery) : core_(core), recovery_(recovery) {}

    // Takes the next step in the states `routing` and `reading`. `is_held_up` means that no more of the request will
    // arrive for now.
    void route(bool is_held_up);
    void return_to_primary(const char *reason);

    // ---- the reader, which is the session's backend on a standby ----

    [[nodiscard]] bool wants_reader() const { return wants_reader_; }
    void forgo_reader() { wants_reader_ = false; }
    void note_new_reader() { wants_reader_ = leaves_reader_ = false; }

    // A reader is used only if it is there when a transaction begins.
    [[nodiscard]] bool would_use_reader() const;

    void reader_event(Backend::Event event, const Piece &piece);

    // The first waits for the end of the reader's transaction. After the second, the next request replays it.
    void leave_reader();
    void drop_reader();

    [[nodiscard]] bool reader_is_answering() const { return is_at(Read::Stage::sent); }
    [[nodiscard]] bool transaction_needs_reader() const;

    // True if the reader has answered since the primary last did.
    [[nodiscard]] bool primary_seems_idle() const { return primary_seems_idle_; }
    void note_primary_answer() { primary_seems_idle_ = false; }

    // ---- the primary's position ----

    // Each read waits for give_position(). This is the number of that read, or 0 if none waits.
    [[nodiscard]] std::uint64_t read_without_position() const {
        return is_at(Read::Stage::needs_position) ? reads_ : 0;
    }
    void give_position(const routing::Position &position);

    // Asks the primary for its position, if the main backend is ready. take_primary_position() later has the answer.
    bool ask_primary_position();
    std::optional<routing::Position> take_primary_position() { return std::exchange(primary_position_, std::nullopt); }

    // After each exchange of the router's own. Returns false if the primary has answered without its lease.
    bool note_primary_ready();

    // ---- WAL replay on the standby ----

    [[nodiscard]] bool waits_for_wal() const;
    void stop_waiting_for_wal();

private:
    // A request on its way through the reader.
    struct Read {
        enum class Stage { unstarted, needs_position, needs_wal, sent };
        Stage stage = Stage::unstarted;

        // The standby must have replayed this far.
        routing::Position required{};

        // The standby has not, so its answer counts only if it merely ends the transaction.
        bool is_stale = false;

        // A later part of the request may need the primary.
        bool has_more_statements = false;
        bool may_decline = false;

        // Of an answer that the primary can no longer replace.
        bool was_declined = false;
        bool has_failed = false;
    };

    [[nodiscard]] bool is_at(Read::Stage stage) const { return core_.is(State::reading) && read_.stage == stage; }
    const char *obstacle_to_reading();
    [[nodiscard]] bool configurations_match() const;
    void send_to_reader();
    void remember_as_declined();
    bool take_report(std::string_view body);
    void take_piece(const Piece &piece);
    void deliver(const Piece &piece);

    SessionCore &core_;
    Conversation &conversation_ = core_.conversation();
    Recovery &recovery_;
    bool wants_reader_ = false;
    bool leaves_reader_ = false; // after its transaction
    bool primary_seems_idle_ = false;

    // The main backend that has been asked for the primary's position, and its answer.
    std::optional<routing::ConnectionId> asked_backend_;
    std::optional<routing::Position> primary_position_;

    // The keys of requests that skip the standby, see RequestShape.
    std::set<std::size_t> declined_;
    std::size_t skips_ = 0;

    Read read_;
    std::uint64_t reads_ = 0;

    // Of the reader's transaction.
    routing::ReadTransaction block_;
    std::size_t key_ = 0; // of its first request
};

} // namespace pg_ha::router
