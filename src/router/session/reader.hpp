// SPDX-License-Identifier: PostgreSQL
//
// The second backend of a session on the split port, on a standby. Before it gets a request, it catches up with the
// session's settings and prepared statements, and its server with the required WAL. It changes nothing, so the session
// can drop it at any time.
#pragma once

#include "router/protocol/authentication.hpp"
#include "conversation.hpp"
#include "restoration.hpp"

namespace pg_ha::router {

class Reader {
public:
    enum class Event {
        none,
        answer,   // the piece belongs to the request's answer, or is a report that came with it
        unusable, // the session must drop the reader
    };

    // `to_server` already has the greeting, and must outlive the reader.
    Reader(Authentication authentication, Channel channel, const Statements &statements, std::string &to_server);

    Framer frames;
    StatementNames outdated; // the statements that it lacks, or has in another form

    Event from_server(const Piece &piece, const Conversation &conversation);

    // Runs the conversation's first request. A transaction begins only when the server has replayed up to `required`.
    void ask(const Conversation &conversation, const routing::Position &required);
    void probe_replay();

    // The request and its transaction go elsewhere.
    void withdraw(const Conversation &conversation);

    bool is_logged_in() const { return state_ != State::greeting && state_ != State::login; }
    bool is_idle() const { return state_ == State::idle; }
    bool is_behind() const { return state_ == State::behind; }
    bool is_answering() const { return state_ == State::answering; }
    const routing::Position &position() const { return position_; }

private:
    enum class State { greeting, login, idle, behind, probing, configuring, preparing, answering, discarding };

    bool log_in(const Piece &piece);
    bool prepare(const Piece &piece);
    void take_report(std::string_view body);
    void proceed(const Conversation &conversation);
    bool update_session(const Conversation &conversation);

    Authentication authentication_;
    Channel channel_;
    std::string &to_server_;
    State state_ = State::greeting;
    bool asked_ = false;
    bool in_transaction_ = false;
    std::string settings_;
    routing::Position position_;
    routing::Position required_;
    std::optional<Restoration> restoration_;
};

} // namespace pg_ha::router
