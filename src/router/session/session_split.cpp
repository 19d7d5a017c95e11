// SPDX-License-Identifier: PostgreSQL
//
// Read/write splitting: which of its two backends gets a session's request. The standby is tried first, and decides.
// Whatever it declines, fails or leaves unanswered goes to the primary, and the client sees only that answer.
#include "request_shape.hpp"
#include "session.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

// Declined requests skip the standby. The list is emptied now and then, since the reason may pass.
constexpr std::size_t declined_keys_max = 256;
constexpr std::size_t skips_max = 1000;

} // namespace

// ---- the reader's connection ----

bool Session::wants_reader() const { return split_ && split_->wants_reader && !split_->reader && !has_ended(); }

void Session::reader_connected(const Channel &channel) {
    Channel own = channel;
    own.cluster = cluster_;
    routing::Request request = login_request(channel);
    request.read_only = true;
    request.resumes = false;
    request.splitting = routing::Splitting::standby;
    to_reader = greeting(parameters_, request, own);
    split_->wants_reader = split_->leaves_reader = false;
    split_->reader.emplace(authentication_, own, conversation_.statements(), to_reader);
}

void Session::from_reader(std::string_view bytes) {
    while (has_reader()) {
        Reader &reader = *split_->reader; // NOLINT(bugprone-unchecked-optional-access)
        const std::optional<Piece> piece = reader.frames.next(bytes);
        if (!piece)
            return reader.frames.broken() ? drop_reader() : void();
        const Reader::Event event = reader.from_server(*piece, conversation_);
        if (event == Reader::Event::unusable)
            drop_reader();
        else if (event == Reader::Event::answer)
            reader_piece(*piece);
    }
}

void Session::leave_reader() {
    split_->leaves_reader = true;
    if (route_ != Route::reader)
        drop_reader();
}

// An open transaction is replayed with its next request.
void Session::drop_reader() {
    if (!has_reader())
        return;
    if (split_->reader && split_->reader->is_logged_in()) // during a login, the server would log a failure
        put_message(to_reader, 'X', "");
    split_->reader.reset();
    if (route_ == Route::reader && conversation_.is_busy())
        return_to_primary("failed");
}

void Session::probe_reader() {
    if (split_->reader)
        split_->reader->probe_replay();
}

void Session::stop_waiting_for_reader() {
    if (reader_is_behind())
        return_to_primary("behind");
}

// ---- choosing the backend ----

// What one backend has changed of the prepared statements, the other one has yet to get.
void Session::note_statement_changes(bool by_reader) {
    StatementNames unused;
    StatementNames &of_reader = split_->reader ? split_->reader->outdated : unused;
    const StatementNames changes = conversation_.statements().take_changes();
    for (const std::string &name : changes) {
        (by_reader ? of_reader : split_->outdated).erase(name);
        (by_reader ? split_->outdated : of_reader).insert(name);
    }
    // After too many changes, a new backend gets all statements.
    if (by_reader && split_->outdated.size() > Statements::changes_max) {
        split_->outdated.clear();
        log_out();
    } else if (!by_reader && (changes.size() > Statements::changes_max ||
                              of_reader.size() > conversation_.statements().all().size() + Statements::changes_max)) {
        drop_reader();
    }
}

// Returns why the first request goes straight to the primary, or null.
const char *Session::obstacle_to_reading() {
    const std::deque<Request> &queue = conversation_.requests().queue();
    if (!can_move() || queue.size() > 1 || !queue.front().closed)
        return "skipped";
    const RequestShape shape = shape_of(queue.front(), conversation_.statements());
    split_->key = shape.key;
    if (shape.statements_run == 0)
        return "skipped";
    if (split_->declined.contains(shape.key)) {
        if (++split_->skips % skips_max == 0)
            split_->declined.clear();
        return "skipped";
    }
    split_->has_more_statements = shape.statements_run > 1;
    split_->wants_reader = !split_->reader;
    const bool primary_is_at_rest = phase_ == Phase::attached || phase_ == Phase::detached;
    return split_->reader && split_->reader->is_idle() && primary_is_at_rest ? nullptr : "unavailable";
}

void Session::route_request() {
    if (route_ == Route::undecided) {
        note_statement_changes(false);
        if (const char *obstacle = obstacle_to_reading())
            return return_to_primary(obstacle);
        route_ = Route::reader;
    }
    if (route_ != Route::reader || !conversation_.is_busy() || (split_->reader && !split_->reader->is_idle()))
        return;
    const Request &request = conversation_.requests().queue().front();
    if (!split_->reader) {
        return_to_primary("failed");
    } else if (request.closed) {
        split_->transcript.begin_request(request, conversation_.statements());
        split_->was_declined = split_->has_failed = false;
        split_->reader->ask(conversation_,
                            std::max({required_, position(), conversation_.seen(), split_->seen}, routing::is_before));
    } else if (!takes_client_data() || shape_of(request, conversation_.statements()).has_flush) {
        return_to_primary("skipped"); // the client may be waiting for a part of the answer
    }
}

void Session::return_to_primary(const char *reason) {
    counters_.split_transactions[reason]++;
    if (std::exchange(route_, Route::primary) == Route::reader) {
        note_statement_changes(true);
        if (split_->reader)
            split_->reader->withdraw(conversation_);
        conversation_.discard_answer();
        const bool can_go_on = conversation_.can_resend() && !attempts_.cancelled;
        if (!conversation_.in_transaction())
            split_->transcript.clear();
        else if (!can_go_on || !split_->transcript.can_replay())
            give_up_replay();
        if (split_->leaves_reader)
            drop_reader();
        if (!can_go_on)
            return repeat_or_fail();
    }
    if (phase_ != Phase::attached)
        return;
    const StatementNames needed = take_needed(split_->outdated, conversation_.requests().queue().front());
    if (needed.empty())
        return attach();
    phase_ = Phase::restoring;
    restoration_.emplace(conversation_.statements(), needed, output.to_server);
}

void Session::remember_as_declined() {
    if (split_->declined.size() >= declined_keys_max)
        split_->declined.clear();
    split_->declined.insert(split_->key);
}

// ---- the reader's answer ----

void Session::reader_piece(const Piece &piece) {
    const bool is_report = piece.type == routing::message_type;
    const std::string_view body = piece.whole() ? piece.body() : "";
    if (routing::ReadTransaction block; is_report && routing::decode_message(body, block)) {
        split_->has_more_statements = false;
        if (block.keeps_results)
            split_->transcript.require_same_results();
        return;
    }
    if (is_report && body.starts_with(routing::Unavailable::kind))
        return drop_reader();
    if (is_report && !body.starts_with(routing::Declined::kind) && !body.starts_with(routing::Settings::kind))
        return;
    const std::string_view sqlstate = piece.type == 'E' ? error_field(body, 'C') : "";
    if (piece.type == 'E' && is_fatal(body))
        return sqlstate == "57P01" ? end(read_error(body)) : drop_reader(); // pg_terminate_backend(), or a conflict
    // The primary would repeat a notice, so only the primary sends one. A cancel or a timeout is final.
    split_->has_failed = split_->has_failed || sqlstate == "57014";
    const bool is_doubtful = is_report || piece.type == 'E' || piece.type == 'N';
    const bool can_return = conversation_.can_resend() && !split_->has_failed && !conversation_.has_failed_block();
    const bool overflows = piece.type != 'Z' && split_->has_more_statements && !conversation_.holds_back(piece);
    if (can_return && (is_doubtful || overflows)) {
        remember_as_declined();
        return is_doubtful ? return_to_primary("declined") : drop_reader();
    }
    split_->has_failed = split_->has_failed || piece.type == 'E';
    if (is_report) {
        remember_as_declined();
        split_->was_declined = true;
    } else if (piece.type == 'Z' && split_->was_declined && !split_->has_failed) {
        drop_reader();
    } else {
        deliver_from_reader(piece);
    }
}

void Session::deliver_from_reader(const Piece &piece) {
    split_->transcript.take_answer(piece);
    conversation_.from_server(piece, output.to_client);
    if (piece.type != 'Z' || !split_->reader)
        return;
    attempts_ = {};
    split_->seen = split_->reader->position();
    split_->primary_seems_idle = true;
    note_statement_changes(true);
    if (!conversation_.in_transaction()) {
        counters_.split_transactions["answered"]++;
        route_ = conversation_.is_busy() ? Route::undecided : Route::primary;
        if (split_->leaves_reader)
            drop_reader();
    }
    route_request();
}

// ---- replaying a transaction on the primary ----

void Session::replayed_piece(const Piece &piece) {
    if (is_shutdown_report(piece))
        return;
    if (piece.type == routing::message_type && piece.whole())
        return take_unseen_report(piece.body());
    ready_count_ += piece.type == 'Z' ? 1 : 0;
    const Transcript::Replay replay = split_->transcript.take_replayed(piece, output.to_server);
    if (replay == Transcript::Replay::differs) {
        give_up_replay();
    } else if (replay == Transcript::Replay::matches) {
        split_->transcript.clear();
        attach();
    }
}

// The transaction is lost, as in a failover: the next backend fails it. Its retry goes straight to the primary.
void Session::give_up_replay() {
    split_->transcript.clear();
    remember_as_declined();
    log_out();
}

} // namespace pg_ha::router
