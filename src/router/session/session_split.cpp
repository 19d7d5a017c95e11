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

// False for the messages of an answer that only ends a transaction.
bool may_depend_on_data(const Piece &piece) {
    if (piece.type == 'C' && piece.whole())
        return piece.body() != zero_terminated("COMMIT") && piece.body() != zero_terminated("ROLLBACK");
    return std::string_view("123nSZh").find(piece.type) == std::string_view::npos;
}

} // namespace

// ---- the primary's position ----

std::uint64_t Session::read_without_position() const {
    return split_ && split_->read.stage == Read::Stage::needs_position ? split_->reads : 0;
}

void Session::give_position(const routing::Position &position) {
    if (read_without_position() == 0)
        return;
    split_->read.stage = Read::Stage::needs_wal;
    split_->read.required = std::max(position, this->position(), routing::is_before);
    advance();
}

bool Session::ask_primary_position() {
    if (read_without_position() == 0 || !main().is_ready())
        return false;
    main().probe();
    split_->asks_position = true;
    return true;
}

// A new login succeeds only on a primary that has the lease.
void Session::note_primary_position() {
    if (!split_ || !std::exchange(split_->asks_position, false))
        return;
    if (const routing::Seen &seen = main().reports().seen; seen.has_lease)
        split_->primary_position = seen.position;
    else
        lose_main(Loss::closed);
}

std::optional<routing::Position> Session::take_primary_position() {
    return split_ ? std::exchange(split_->primary_position, std::nullopt) : std::nullopt;
}

// ---- choosing the backend ----

// Returns why the first request goes straight to the primary, or null.
const char *Session::obstacle_to_reading() {
    const Statements &statements = conversation_.state.statements;
    if (!can_move() || conversation_.requests().queue().size() > 1 || !first_request().closed || client_has_terminated_)
        return "skipped";
    // The primary would never get a statement that the reader prepares and the router cannot keep.
    if (statements.bytes() > Statements::bytes_max - Requests::kept_bytes_max)
        return "skipped";
    const RequestShape shape = shape_of(first_request(), statements);
    split_->key = shape.key;
    if (shape.statements_run == 0)
        return "skipped";
    if (split_->declined.contains(shape.key)) {
        if (++split_->skips % skips_max == 0)
            split_->declined.clear();
        return "skipped";
    }
    split_->read.has_more_statements = shape.statements_run > 1;
    split_->wants_reader = !second().is_open();
    return second().is_ready() ? nullptr : "unavailable";
}

void Session::route_request() {
    if (!has_request())
        return;
    if (route_ == Route::undecided) {
        if (const char *obstacle = obstacle_to_reading())
            return return_to_primary(obstacle);
        route_ = Route::reader;
        split_->block = {};
    }
    if (!second().is_logged_in())
        return return_to_primary("failed");
    Read &read = split_->read;
    if (read.stage == Read::Stage::unstarted) {
        const auto shape = [this] { return shape_of(first_request(), conversation_.state.statements); };
        // The client may be waiting for a part of the answer.
        if (!first_request().closed)
            return !takes_client_data() || client_has_terminated_ || shape().has_flush ? return_to_primary("skipped")
                                                                                       : void();
        // Such a request may never get a ReadyForQuery.
        if (first_request().simple && first_request().replies_due > 0)
            return return_to_primary("skipped");
        const bool keeps_snapshot = in_transaction() && (split_->block.has_snapshot || shape().only_fetches);
        read.stage = keeps_snapshot ? Read::Stage::needs_wal : Read::Stage::needs_position;
        split_->reads++;
    }
    if (read.stage == Read::Stage::needs_wal && second().is_ready())
        send_to_reader();
}

bool Session::configurations_match() const {
    const std::uint64_t of_reader = second().reports().mobility.configuration;
    const std::uint64_t of_primary = conversation_.mobility.configuration;
    return of_reader == of_primary || of_reader == 0 || of_primary == 0;
}

// The wait for WAL replay comes first, because a statement may name a new type, and a setting a new role.
void Session::send_to_reader() {
    Backend &reader = second();
    if (waits_for_wal())
        return;
    if (attach_to(reader, {.needs_unnamed = !replaces_unnamed_statement(first_request()),
                           .pipelines = sharing_ && configurations_match()}))
        return;
    release(reader.announcements);
    reader.take_refused_statements(); // they stay valid on the primary
    if (!in_transaction() && !configurations_match()) {
        return_to_primary("unavailable");
        return reader.probe(); // for a reload that it has yet to notice
    }
    if (!in_transaction())
        transcript().begin(first_request(), conversation_.state, true);
    split_->read.stage = Read::Stage::sent;
    reader.to_server += first_request().bytes;
}

void Session::return_to_primary(const char *reason) {
    counters_.split_transactions[reason]++;
    const Read read = std::exchange(split_->read, {});
    if (std::exchange(route_, Route::main) != Route::reader)
        return;
    if (read.stage == Read::Stage::sent) {
        StatementNames changed;
        for (const StatementChange &change : first_request().changes)
            changed.insert(change.name);
        second().discard_answer(changed);
    }
    split_->leaves_reader ? second().log_out() : second().roll_back();
    conversation_.discard_answer();
    const bool can_continue = conversation_.can_resend() && !attempts_.cancelled;
    if (can_continue)
        prepare_replay();
    if (!in_transaction())
        transcript().clear();
    else if (!replay_)
        give_up_replay(routing::ReplayObstacle::protocol);
    if (!can_continue) {
        split_->was_given_up = true;
        repeat_or_fail();
        split_->was_given_up = in_transaction();
    }
}

// An open transaction is replayed with its next request.
void Session::drop_reader() {
    second().log_out();
    if (route_ == Route::reader && has_request())
        return_to_primary("failed");
}

void Session::remember_as_declined() {
    if (split_->declined.size() >= declined_keys_max)
        split_->declined.clear();
    split_->declined.insert(split_->key);
}

// ---- the reader's answer ----

// Returns true if the report means that the request belongs on the primary.
bool Session::take_reader_report(std::string_view body) {
    if (routing::decode_message(body, split_->block)) {
        split_->read.has_more_statements = false;
        if (split_->block.keeps_results)
            transcript().require_same_results();
    } else if (body.starts_with(routing::MayDecline::kind)) {
        split_->read.may_decline = !transaction_needs_reader();
    } else if (body.starts_with(routing::CustomSetting::kind)) {
        conversation_.state.take_report(body);
    } else if (body.starts_with(routing::Mobility::kind) &&
               (second().reports().mobility.pin != routing::Pin::none || second().reports().mobility.keeps_backend)) {
        split_->leaves_reader = true;
        return true;
    }
    // The standby has reloaded its configuration at the start of this request.
    if (body.starts_with(routing::Mobility::kind))
        return !in_transaction() && conversation_.can_resend() && !configurations_match();
    return body.starts_with(routing::Declined::kind) || body.starts_with(routing::Settings::kind);
}

void Session::reader_piece(const Piece &piece) {
    Read &read = split_->read;
    const std::string_view body = piece.whole() ? piece.body() : "";
    const bool declines = piece.type == routing::message_type;
    if (declines && !take_reader_report(body))
        return;
    const std::string_view sqlstate = piece.type == 'E' ? error_field(body, 'C') : "";
    if (piece.type == 'E' && is_fatal(body)) // pg_terminate_backend() and transaction_timeout end the session
        return sqlstate == "57P01" || sqlstate == "25P04" ? end(read_error(body)) : drop_reader();
    if (read.is_stale && may_depend_on_data(piece))
        return return_to_primary("behind");
    // A cancel or a timeout is final. So is an ordinary error, if asking the primary could lose the transaction.
    const bool stays = transaction_needs_reader();
    read.has_failed = read.has_failed || sqlstate == "57014" || (stays && routing::is_same_on_all_servers(sqlstate));
    // The primary would repeat a notice, so only the primary sends one.
    const bool is_doubtful = declines || piece.type == 'E' || (piece.type == 'N' && !stays);
    // No row may leave while the rest of the request may yet need the primary.
    const bool overflows =
        (read.has_more_statements || read.may_decline) && piece.type != 'Z' && !conversation_.holds_back(piece);
    if ((is_doubtful || overflows) && !read.has_failed && !conversation_.has_failed_block() &&
        (conversation_.can_resend() || (declines && conversation_.can_fail()))) {
        remember_as_declined();
        split_->leaves_reader = split_->leaves_reader || !is_doubtful || !conversation_.can_resend();
        return return_to_primary("declined");
    }
    read.has_failed = read.has_failed || piece.type == 'E';
    if (declines) {
        remember_as_declined();
        read.was_declined = true;
    } else if (piece.type == 'Z' && read.was_declined && !read.has_failed) {
        drop_reader();
    } else {
        deliver_from_reader(piece);
    }
}

void Session::deliver_from_reader(const Piece &piece) {
    conversation_.from_server(piece, to_client);
    if (!conversation_.requests().is_tracked())
        return end_moving("protocol", std::nullopt);
    if (piece.type != 'Z')
        return;
    count_answer();
    split_->read = {};
    split_->primary_seems_idle = true;
    required_ = std::max(required_, second().reports().reached, routing::is_before);
    second().note_answered(conversation_.state);
    if (in_transaction())
        return;
    counters_.split_transactions["answered"]++;
    route_ = conversation_.is_busy() ? Route::undecided : Route::main;
    if (split_->leaves_reader)
        drop_reader();
}

} // namespace pg_ha::router
