// SPDX-License-Identifier: PostgreSQL
#include "conversation.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

bool is_one_of(char type, std::string_view types) { return types.find(type) != std::string_view::npos; }

// Notices and notifications can come at any time, and are no part of an answer.
bool is_asynchronous(char type) { return type == 'N' || type == 'A'; }

// The message that ends the reply to a Parse, Bind, Close, Describe or Execute.
bool ends_reply(char type) { return is_one_of(type, "123TnCIs"); }

// Takes whole messages.
template <class Visit> void for_each_message(std::string_view messages, Visit visit) {
    Framer framer;
    while (const std::optional<Piece> piece = framer.next(messages))
        visit(*piece);
}

} // namespace

void Conversation::from_client(const Piece &piece, bool was_sent, std::string &to_client) {
    requests_.add(piece, was_sent || skipping_);
    if (skipping_)
        finish_skipped_request(to_client);
}

// A client that has not closed its request may be waiting for the replies so far.
bool Conversation::holds_back(const Piece &piece) const {
    return is_busy() && requests_.queue().front().closed && !answer_.was_started && piece.whole() &&
           !is_one_of(piece.type, "ZGHW") && answer_.held.size() + piece.bytes.size() <= held_bytes_max;
}

void Conversation::from_server(const Piece &piece, std::string &to_client) {
    // A notice must not wait for the end of a long statement. It may overtake messages that have no result.
    if (is_asynchronous(piece.type) && piece.whole() && !answer_.held_has_result) {
        to_client += piece.bytes;
    } else if (!is_asynchronous(piece.type) && holds_back(piece)) {
        answer_.held += piece.bytes;
        answer_.held_has_result = answer_.held_has_result || is_one_of(piece.type, "DCE");
    } else {
        flush(to_client);
        deliver(piece, to_client);
    }
}

void Conversation::flush(std::string &to_client) {
    for_each_message(answer_.held, [&](const Piece &piece) { deliver(piece, to_client); });
    discard_answer();
}

void Conversation::discard_answer() {
    release(answer_.held);
    answer_.held_has_result = false;
}

void Conversation::deliver(const Piece &piece, std::string &to_client) {
    if (piece.first && !is_asynchronous(piece.type))
        answer_.delivered++;
    if (piece.type == routing::message_type) {
        if (piece.whole())
            take_report(piece.body());
        return;
    }
    if (piece.type == '1')
        put_message(to_client, '1', ""); // without the signature
    else
        to_client += piece.bytes;
    answer_.inside_message = !piece.last;
    answer_.was_started = is_busy();
    if (piece.first)
        note_delivery(piece);
}

void Conversation::note_delivery(const Piece &piece) {
    std::string_view body = piece.body();
    answer_.replies += ends_reply(piece.type) ? 1 : 0;
    answer_.has_tag_or_error = answer_.has_tag_or_error || piece.type == 'C' || piece.type == 'E';
    switch (piece.type) {
    case '1':
        if (std::optional<StatementChange> parse = requests_.confirm_change()) {
            std::uint32_t signature = 0;
            routing::decode(body, signature);
            statements_.add(parse->name, std::move(parse->parse_message), signature);
        }
        break;
    case '3':
        if (const std::optional<StatementChange> close = requests_.confirm_change(); close && close->concerns_statement)
            statements_.remove(close->name);
        break;
    case 'S':
        if (const std::string_view name = take_string(body); name == "client_encoding")
            statements_.forget_texts_with([](char c) { return static_cast<unsigned char>(c) > 127; });
        else if (name == "standard_conforming_strings")
            statements_.forget_texts_with([](char c) { return c == '\\'; });
        break;
    case 'G':
        return requests_.copy_in_started();
    case 'E':
        return requests_.failed();
    case 'Z':
        return end_answer(body.empty() ? 'E' : body[0]);
    default:
        break;
    }
    // Some drivers prepare a statement and wait for the replies before they send the rest of the request.
    if (!is_busy() || answer_.has_tag_or_error || !piece.whole())
        return;
    const Request &request = requests_.queue().front();
    if (!request.closed && !request.runs && !request.simple && answer_.replies == request.replies_due) {
        requests_.forget_answered_start();
        answer_.replies = 0;
        answer_.was_started = false;
    }
}

void Conversation::end_answer(char status) {
    if (is_busy() && requests_.queue().front().simple)
        statements_.remove("");
    requests_.answered();
    status_ = status;
    answer_ = {.held = std::move(answer_.held)};
}

void Conversation::take_report(std::string_view body) {
    if (routing::Reached reached; routing::decode_message(body, reached)) {
        position_ = reached.position;
    } else if (routing::Seen seen; routing::decode_message(body, seen)) {
        seen_ = seen.position;
    } else if (routing::Mobility mobility; routing::decode_message(body, mobility)) {
        mobility_ = mobility;
    } else if (body.starts_with(routing::Settings::kind)) {
        settings_ = body;
    } else if (routing::Prepared prepared; routing::decode_message(body, prepared)) {
        std::string message;
        if (!prepared.command.empty())
            put_message(message, 'Q', zero_terminated(prepared.command));
        statements_.add(prepared.name, std::move(message), 0);
    } else if (routing::Deallocated deallocated; routing::decode_message(body, deallocated)) {
        deallocated.name.empty() ? statements_.remove_named() : statements_.remove(deallocated.name);
    }
}

bool Conversation::complete(const routing::AnswerEnd &end, std::string &to_client) {
    if (!is_busy() || !requests_.queue().front().closed || end.changes_session || answer_.inside_message)
        return false;
    // What the router has received, up to the backend's count, and then what the backend had yet to send.
    std::string rest;
    std::uint32_t count = answer_.delivered;
    std::uint32_t replies = answer_.replies;
    bool has_error = false;
    const auto take = [&](const Piece &piece) {
        rest += piece.bytes;
        count++;
        replies += ends_reply(piece.type) ? 1 : 0;
        has_error = has_error || !piece.whole() || is_one_of(piece.type, "EZ");
    };
    for_each_message(answer_.held, [&](const Piece &piece) {
        if (count < end.after_messages)
            take(piece);
    });
    std::uint32_t number = end.after_messages;
    for_each_message(end.messages, [&](const Piece &piece) {
        if (number++ == count)
            take(piece);
    });
    const Request &request = requests_.queue().front();
    if (count != number || has_error || !(request.simple ? end.ends_query : replies == request.replies_due))
        return false;
    answer_.held = std::move(rest);
    flush(to_client);
    std::string ready;
    put_message(ready, 'Z', "I");
    deliver({'Z', true, true, ready}, to_client);
    return true;
}

// Later requests may rely on this one, and a tag may have told the client that a transaction has begun or ended.
bool Conversation::can_fail() const {
    return requests_.queue().size() == 1 && !answer_.inside_message && !answer_.has_tag_or_error;
}

void Conversation::fail(const Error &error, std::string &to_client) {
    discard_answer();
    put_error(to_client, "ERROR", error);
    skipping_ = true;
    requests_.end_copy();
    finish_skipped_request(to_client);
}

void Conversation::finish_skipped_request(std::string &to_client) {
    if (is_busy() && !requests_.queue().front().closed)
        return;
    skipping_ = false;
    const char status = in_transaction() ? 'E' : 'I';
    put_message(to_client, 'Z', {&status, 1});
    end_answer(status);
}

void Conversation::resend(std::string &to_server) {
    answer_ = {};
    if (skipping_)
        return;
    for (const Request &request : requests_.queue())
        to_server += request.bytes;
}

routing::Pin Conversation::pin() const {
    if (mobility_.pin != routing::Pin::none)
        return mobility_.pin;
    if (!requests_.is_tracked())
        return routing::Pin::protocol;
    return statements_.can_be_restored() ? routing::Pin::none : routing::Pin::prepared_statements;
}

} // namespace pg_ha::router
