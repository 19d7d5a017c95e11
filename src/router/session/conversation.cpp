// SPDX-License-Identifier: PostgreSQL
#include "conversation.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

// With pg_ha.replay_transactions = finish, a transaction that has read more is not replayed.
constexpr std::size_t finished_row_bytes_max = std::size_t{16} * 1024;

// Unlike a search in a string, this compiles to a bit test.
template <char... types> bool is_one_of(char type) { return ((type == types) || ...); }

// Notices and notifications can come at any time, and are no part of an answer.
bool is_asynchronous(char type) { return type == 'N' || type == 'A'; }

// The message that ends the reply to a Parse, Bind, Close, Describe or Execute.
bool ends_reply(char type) { return is_one_of<'1', '2', '3', 'T', 'n', 'C', 'I', 's'>(type); }

} // namespace

Conversation::Conversation(const StartupPacket &startup, ReplayTotals &totals)
    : transcript_(totals), to_client_(startup.negotiation) {
    if (startup.replication)
        requests_.lose_track();
}

void Conversation::begin_with(SessionState state, const routing::Mobility &mobility) {
    state_ = std::move(state);
    mobility_ = mobility;
}

void Conversation::from_client(const Piece &piece, bool was_sent) {
    requests_.add(piece, was_sent || skipping_);
    if (piece.first && is_one_of<'P', 'B'>(piece.type)) {
        std::string_view names = piece.body();
        if (piece.type == 'B')
            take_string(names); // the portal
        if (names.starts_with('\0'))
            has_bound_unnamed_ = piece.type == 'B';
    }
    if (transcript_.is_recording() && requests_.queue().size() == 1)
        transcript_.take_from_client(piece);
    if (skipping_)
        finish_skipped_request();
}

// A client that has not closed its request may be waiting for the replies so far.
bool Conversation::holds_back(const Piece &piece) const {
    if (!is_busy())
        return false;
    const Request &request = requests_.queue().front();
    // After an error in the extended protocol, the server skips a Query, and sends no ReadyForQuery for it.
    if (piece.type == 'E' && request.simple && request.replies_due > 0)
        return false;
    return request.closed && !answer_.was_started && piece.whole() && !is_one_of<'Z', 'G', 'H', 'W'>(piece.type) &&
           answer_.held.size() + piece.bytes.size() <= held_bytes_max;
}

void Conversation::record(const Piece &piece) {
    if (!is_busy())
        return;
    const Request &request = requests_.queue().front();
    if (!answer_.has_arrived && !in_transaction() && !transcript_.is_of_standby()) {
        transcript_.begin(request, state_, false);
        if (!mobility_.may_replay)
            transcript_.limit_rows(finished_row_bytes_max);
    }
    transcript_.take_answer(piece, request);
}

void Conversation::from_server(const Piece &piece) {
    if (mobility_.may_replay || mobility_.may_finish || transcript_.is_recording())
        record(piece);
    answer_.has_arrived = is_busy();
    // A notice must not wait for the end of a long statement. It may overtake messages that have no result.
    if (is_asynchronous(piece.type) && piece.whole() && !answer_.held_has_result) {
        to_client_ += piece.bytes;
    } else if (piece.type == 'A' && piece.whole()) {
        // A departing backend sends these in the middle of an answer, whose request must stay repeatable.
        answer_.notifications += piece.bytes;
        if (answer_.notifications.size() > held_bytes_max)
            flush_notifications();
    } else if (!is_asynchronous(piece.type) && holds_back(piece)) {
        answer_.held += piece.bytes;
        answer_.held_has_result = answer_.held_has_result || is_one_of<'D', 'C', 'E'>(piece.type);
    } else {
        flush();
        deliver(piece);
    }
}

void Conversation::note_attached(Backend &backend) {
    mobility_ = backend.reports().mobility;
    for (const std::string &name : backend.take_refused_statements())
        state_.statements.remove(name);
    // The reader may be in the middle of a message.
    if (backend.announcements.empty() || client_is_inside_message())
        return;
    // A backend may report its default first, and then the session's value.
    std::string last_values;
    for_each_message(std::exchange(backend.announcements, {}), [&](const Piece &piece) {
        if (piece.type == 'S')
            replace_parameter(last_values, piece);
        else if (piece.type == 'A')
            to_client_ += piece.bytes;
    });
    for_each_message(last_values, [&](const Piece &piece) {
        if (replace_parameter(parameters_, piece))
            to_client_ += piece.bytes;
    });
}

void Conversation::flush() {
    for_each_message(answer_.held, [&](const Piece &piece) { deliver(piece); });
    release(answer_.held);
    answer_.held_has_result = false;
    flush_notifications();
}

void Conversation::flush_notifications() {
    if (!answer_.notifications.empty())
        to_client_ += std::exchange(answer_.notifications, {});
}

void Conversation::note_lost(const Backend &backend) {
    // The report of a lock may have crossed a request, and is then held back with its answer.
    if (backend.is_logged_in() && backend.in_transaction() && backend.reports().mobility.holds_transaction_locks)
        mobility_.holds_transaction_locks = true;
    requests_.expect_no_spare_ready();
    flush_notifications();
}

void Conversation::discard_answer() {
    release(answer_.held);
    answer_.held_has_result = false;
    if (!answer_.was_started)
        in_transaction() ? transcript_.discard_answer() : transcript_.clear();
}

void Conversation::deliver(const Piece &piece) {
    if (piece.first && !is_asynchronous(piece.type))
        answer_.delivered++;
    if (piece.type == routing::message_type) {
        if (piece.whole()) {
            record_report(piece.body());
            take_report(piece.body());
        }
        return;
    }
    if (piece.type == '1')
        put_message(to_client_, '1', ""); // without the description
    else
        to_client_ += piece.bytes;
    answer_.inside_message = !piece.last;
    answer_.was_started = is_busy();
    if (piece.first)
        note_delivery(piece);
}

void Conversation::note_delivery(const Piece &piece) {
    std::string_view body = piece.body();
    if (ends_reply(piece.type)) {
        answer_.replies++;
        requests_.expect_no_spare_ready();
    }
    answer_.has_tag_or_error = answer_.has_tag_or_error || piece.type == 'C' || piece.type == 'E';
    switch (piece.type) {
    case '1':
        if (std::optional<StatementChange> parse = requests_.confirm_change()) {
            transcript_.before_change(state_.statements, parse->name);
            state_.statements.add(parse->name, {std::move(parse->parse_message), std::string(body)});
        }
        break;
    case '3':
        if (const std::optional<StatementChange> close = requests_.confirm_change(); close && close->concerns_statement)
            remove_statement(close->name);
        break;
    case 'S':
        if (piece.whole())
            replace_parameter(parameters_, piece);
        if (const std::string_view name = take_string(body); name == "client_encoding")
            state_.statements.note_new_meaning_of([](char c) { return static_cast<unsigned char>(c) > 127; });
        else if (name == "standard_conforming_strings")
            state_.statements.note_new_meaning_of([](char c) { return c == '\\'; });
        break;
    case 'V':
        return requests_.expect_no_spare_ready();
    case 'G':
        return requests_.copy_in_started();
    case 'E':
        return note_error(piece);
    case 'Z':
        return end_answer(body.empty() ? 'E' : body[0]);
    default:
        break;
    }
    // Some drivers prepare a statement and wait for the replies before they send the rest of the request.
    if (!is_busy() || answer_.has_tag_or_error || !piece.whole())
        return;
    const Request &request = requests_.queue().front();
    if (!request.closed && !request.runs && !request.simple && answer_.replies == request.replies_due)
        forget_answered_start();
}

void Conversation::forget_answered_start() {
    record_step(status_);
    requests_.forget_answered_start();
    answer_.replies = 0;
    answer_.was_started = answer_.has_arrived = false;
}

bool Conversation::is_answered_so_far() const {
    if (requests_.queue().size() != 1 || skipping_ || answer_.inside_message || client_sends_message())
        return false;
    const Request &request = requests_.queue().front();
    return !request.closed && !request.runs && !request.simple && (request.replies_due == 0 || request.is_skipped);
}

void Conversation::end_unfinished_request() {
    transcript_.clear();
    skipping_ = requests_.queue().front().is_skipped;
    if (skipping_)
        return;
    requests_.drop_first();
    answer_ = {};
}

void Conversation::remove_statement(std::string_view name) {
    transcript_.before_change(state_.statements, name);
    state_.statements.remove(name);
}

// Before the report changes the state.
void Conversation::record_report(std::string_view body) {
    if (!transcript_.is_recording())
        return;
    if (routing::Prepared prepared; routing::decode_message(body, prepared)) {
        transcript_.before_change(state_.statements, prepared.name);
    } else if (routing::Deallocated deallocated; routing::decode_message(body, deallocated)) {
        if (!deallocated.name.empty())
            return transcript_.before_change(state_.statements, deallocated.name);
        for (const auto &[name, statement] : state_.statements.named())
            transcript_.before_change(state_.statements, name);
    } else if (body.starts_with(routing::SequenceValue::kind) || body.starts_with(routing::SequencesDiscarded::kind)) {
        transcript_.give_up(routing::ReplayObstacle::commit);
    }
}

// A transaction can turn pg_ha.replay_transactions off for itself.
void Conversation::record_step(char status) {
    if (status == 'I' || !(mobility_.may_replay || mobility_.may_finish || transcript_.is_of_standby()))
        transcript_.clear();
    else if (!is_busy() || skipping_ || (client_sends_message() && requests_.queue().size() == 1))
        transcript_.give_up(routing::ReplayObstacle::protocol);
    else
        transcript_.end_step(requests_.queue().front(), status);
}

// A Parse drops the unnamed statement before it can fail.
void Conversation::note_error(const Piece &piece) {
    if (is_busy())
        transcript_.note_error(error_field(piece.body(), 'C'), requests_.queue().front());
    if (is_busy() && !requests_.queue().front().changes.empty())
        if (const StatementChange &next = requests_.queue().front().changes.front();
            next.name.empty() && next.parse_number == answer_.replies + 1)
            remove_statement("");
    requests_.failed(answer_.replies);
}

void Conversation::end_answer(char status) {
    if (answer_.replies > 0 || answer_.has_tag_or_error || skipping_ || !requests_.take_spare_ready()) {
        if (is_busy() && requests_.queue().front().is_query)
            remove_statement("");
        record_step(status);
        requests_.answered();
    }
    status_ = status;
    answer_ = {.held = std::move(answer_.held)};
}

void Conversation::take_report(std::string_view body) {
    if (routing::Reached reached; routing::decode_message(body, reached))
        position_ = reached.position;
    else if (routing::Mobility reported; routing::decode_message(body, reported))
        mobility_ = reported;
    else
        state_.take_report(body);
}

bool Conversation::complete(const routing::AnswerEnd &end) {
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
        has_error = has_error || is_one_of<'E', 'Z'>(piece.type);
    };
    for_each_message(answer_.held, [&](const Piece &piece) {
        if (count < end.after_messages)
            take(piece);
    });
    std::uint32_t number = end.after_messages;
    std::size_t unread = end.messages.size();
    for_each_message(end.messages, [&](const Piece &piece) {
        unread -= piece.bytes.size();
        if (number++ == count)
            take(piece);
    });
    has_error = has_error || unread != 0;
    const Request &request = requests_.queue().front();
    if (count != number || has_error || !(request.simple ? end.ends_query : replies == request.replies_due))
        return false;
    answer_.held = std::move(rest);
    flush();
    std::string ready;
    put_message(ready, 'Z', "I");
    deliver({'Z', true, true, ready});
    return true;
}

// Later requests may rely on this one, and a tag may have told the client that a transaction has begun or ended.
bool Conversation::can_fail() const {
    return requests_.queue().size() == 1 && !answer_.inside_message && !answer_.has_tag_or_error;
}

void Conversation::fail(const Error &error) {
    discard_answer();
    put_error(to_client_, "ERROR", error);
    skipping_ = true;
    requests_.end_copy();
    finish_skipped_request();
}

void Conversation::finish_skipped_request() {
    if (is_busy() && !requests_.queue().front().closed)
        return;
    const char status = in_transaction() ? 'E' : 'I';
    put_message(to_client_, 'Z', {&status, 1});
    end_answer(status);
    skipping_ = false;
}

void Conversation::resend(Backend &backend) {
    answer_ = {};
    if (skipping_)
        return;
    for (const Request &request : requests_.queue())
        backend.send(request.bytes);
}

bool Conversation::can_continue_answer() const {
    return answer_.was_started && !answer_.inside_message && !skipping_ && !client_sends_message() && is_busy() &&
           requests_.queue().front().closed && requests_.all_are_kept();
}

void Conversation::resend_later_requests(std::string &to_server) const {
    for (std::size_t i = 1; i < requests_.queue().size(); i++)
        to_server += requests_.queue()[i].bytes;
}

} // namespace pg_ha::router
