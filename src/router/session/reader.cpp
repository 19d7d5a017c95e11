// SPDX-License-Identifier: PostgreSQL
#include "reader.hpp"

#include "request_shape.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

std::string set_command(std::string_view settings) {
    constexpr std::string_view digits = "0123456789abcdef";
    std::string command = "SET " + std::string(routing::settings_parameter) + " = '";
    for (const char byte : settings)
        command += {digits[static_cast<unsigned char>(byte) >> 4], digits[byte & 15]};
    return command + "'";
}

} // namespace

Reader::Reader(Authentication authentication, Channel channel, const Statements &statements, std::string &to_server)
    : authentication_(std::move(authentication)), channel_(std::move(channel)), to_server_(to_server) {
    authentication_.begin_attempt(channel_);
    for (const auto &entry : statements.all())
        outdated.insert(entry.first);
}

Reader::Event Reader::from_server(const Piece &piece, const Conversation &conversation) {
    const State state = state_;
    if (state != State::greeting && is_unreadable_report(piece))
        return Event::unusable;
    if (!is_logged_in() && !log_in(piece))
        return Event::unusable;
    if (state == State::preparing && !prepare(piece))
        return Event::unusable;
    if (piece.type == 'E' && state != State::answering && state != State::discarding && state != State::preparing)
        return Event::unusable;
    if (piece.type == routing::message_type && piece.whole())
        take_report(piece.body());
    if (piece.type == 'Z' && !(state == State::preparing && restoration_)) {
        if (!piece.whole() || state == State::idle || state == State::behind)
            return Event::unusable;
        in_transaction_ = piece.body() != "I";
        if (state == State::answering) {
            asked_ = false;
            state_ = State::idle;
        } else {
            proceed(conversation);
        }
    }
    return state == State::answering ? Event::answer : Event::none;
}

bool Reader::log_in(const Piece &piece) {
    if (!piece.whole())
        return false;
    if (std::exchange(state_, State::login) == State::greeting)
        return !read_welcome(piece, channel_).error;
    if (piece.type == 'R') {
        Output output;
        const bool goes_on = !authentication_.from_server(piece.body(), output);
        to_server_ += output.to_server;
        return goes_on;
    }
    return piece.type != 'Z' || authentication_.succeeded();
}

// A statement that the standby cannot prepare stays valid for the primary.
bool Reader::prepare(const Piece &piece) {
    Statements unaffected;
    if (!restoration_ || !restoration_->from_server(piece, unaffected, to_server_))
        return false;
    if (restoration_->is_done())
        restoration_.reset();
    return true;
}

void Reader::take_report(std::string_view body) {
    if (routing::Reached reached; routing::decode_message(body, reached))
        position_ = reached.position;
    else if (body.starts_with(routing::Settings::kind) && state_ != State::configuring)
        settings_.clear();
}

void Reader::ask(const Conversation &conversation, const routing::Position &required) {
    asked_ = true;
    required_ = required;
    proceed(conversation);
    probe_replay();
}

void Reader::probe_replay() {
    if (state_ != State::behind)
        return;
    put_message(to_server_, 'S', "");
    state_ = State::probing;
}

void Reader::withdraw(const Conversation &conversation) {
    asked_ = false;
    if (state_ == State::answering) {
        outdated.insert("");
        for (const StatementChange &change : conversation.requests().queue().front().changes)
            outdated.insert(change.name);
        state_ = State::discarding;
    } else if (state_ == State::idle || state_ == State::behind) {
        proceed(conversation);
    }
}

// The wait for replay comes first, because a statement may name a new table, and a setting a new role.
void Reader::proceed(const Conversation &conversation) {
    state_ = State::idle;
    if (!asked_ && in_transaction_) {
        put_message(to_server_, 'Q', zero_terminated("ROLLBACK"));
        outdated.insert("");
        state_ = State::discarding;
    } else if (asked_ && !in_transaction_ && routing::is_before(position_, required_)) {
        state_ = State::behind;
    } else if (asked_ && (in_transaction_ || !update_session(conversation))) {
        to_server_ += conversation.requests().queue().front().bytes;
        state_ = State::answering;
    }
}

// Returns false if the backend has the session's state already.
bool Reader::update_session(const Conversation &conversation) {
    if (settings_ != conversation.settings()) {
        settings_ = conversation.settings();
        put_message(to_server_, 'Q', zero_terminated(set_command(settings_)));
        outdated.insert("");
        state_ = State::configuring;
        return true;
    }
    const StatementNames needed = take_needed(outdated, conversation.requests().queue().front());
    if (needed.empty())
        return false;
    restoration_.emplace(conversation.statements(), needed, to_server_);
    state_ = State::preparing;
    return true;
}

} // namespace pg_ha::router
