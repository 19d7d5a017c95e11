// SPDX-License-Identifier: PostgreSQL
#include "split.hpp"

#include "request_shape.hpp"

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

void Split::give_position(const routing::Position &position) {
    if (read_without_position() == 0)
        return;
    read_.stage = Read::Stage::needs_wal;
    read_.required = std::max(position, core_.position(), routing::is_before);
}

bool Split::ask_primary_position() {
    if (read_without_position() == 0 || !core_.main().is_ready())
        return false;
    core_.main().probe();
    asked_backend_ = core_.main().id();
    return true;
}

bool Split::note_primary_ready() {
    const bool was_asked = asked_backend_ == core_.main().id();
    asked_backend_.reset();
    const routing::Seen &seen = core_.main().reports().seen;
    if (was_asked && seen.has_lease)
        primary_position_ = seen.position;
    return !was_asked || seen.has_lease;
}

// ---- WAL replay on the standby ----

bool Split::waits_for_wal() const {
    return is_at(Read::Stage::needs_wal) && core_.has_request() &&
           routing::is_before(core_.second().reports().reached, read_.required) &&
           !is_injected(InjectedBug::standby_not_awaited);
}

void Split::stop_waiting_for_wal() {
    if (transaction_needs_reader())
        read_ = {.stage = Read::Stage::needs_wal, .is_stale = true};
    else
        return_to_primary("behind");
}

bool Split::transaction_needs_reader() const {
    return core_.in_transaction() && conversation_.transcript().is_of_standby() &&
           conversation_.transcript().is_at_risk();
}

// ---- choosing the backend ----

// Returns why the first request goes straight to the primary, or null.
const char *Split::obstacle_to_reading() {
    // The retry of a transaction that could not be replayed goes straight to the primary.
    if (recovery_.take_failed_read())
        remember_as_declined();
    const Statements &statements = conversation_.state().statements;
    if (!core_.can_move() || conversation_.requests().queue().size() > 1 || !core_.first_request().closed ||
        core_.client_has_terminated())
        return "skipped";
    // A read gives the primary's backend back. If that has replaced a kept one, COMMIT PREPARED would have to queue.
    if (conversation_.mobility().keeps_backend)
        return "skipped";
    // The primary would never get a statement that the reader prepares and the router cannot keep.
    if (statements.bytes() > Statements::bytes_max - Requests::kept_bytes_max)
        return "skipped";
    const RequestShape shape = shape_of(core_.first_request(), statements);
    key_ = shape.key;
    if (shape.statements_run == 0)
        return "skipped";
    if (declined_.contains(shape.key)) {
        if (++skips_ % skips_max == 0)
            declined_.clear();
        return "skipped";
    }
    read_.has_more_statements = shape.statements_run > 1;
    wants_reader_ = !core_.second().is_open();
    return core_.second().is_ready() ? nullptr : "unavailable";
}

void Split::route(bool is_held_up) {
    if (!core_.has_request())
        return;
    if (core_.is(State::routing)) {
        if (const char *obstacle = obstacle_to_reading())
            return return_to_primary(obstacle);
        core_.enter(State::reading);
        block_ = {};
    }
    if (!core_.second().is_logged_in())
        return return_to_primary("failed");
    if (read_.stage == Read::Stage::unstarted) {
        const auto shape = [this] { return shape_of(core_.first_request(), conversation_.state().statements); };
        // The client may be waiting for a part of the answer.
        if (!core_.first_request().closed && (is_held_up || core_.client_has_terminated() || shape().has_flush))
            return return_to_primary("skipped");
        if (!core_.first_request().closed)
            return;
        // Such a request may never get a ReadyForQuery.
        if (core_.first_request().simple && core_.first_request().replies_due > 0)
            return return_to_primary("skipped");
        const bool keeps_snapshot = core_.in_transaction() && (block_.has_snapshot || shape().only_fetches);
        read_.stage = keeps_snapshot ? Read::Stage::needs_wal : Read::Stage::needs_position;
        reads_++;
    }
    if (read_.stage == Read::Stage::needs_wal && core_.second().is_ready())
        send_to_reader();
}

bool Split::configurations_match() const {
    return core_.second().reports().mobility.configuration == conversation_.mobility().configuration;
}

// The wait for WAL replay comes first, because a statement may name a new type, and a setting a new role.
void Split::send_to_reader() {
    Backend &reader = core_.second();
    if (waits_for_wal())
        return;
    if (core_.attach(reader, conversation_.state(),
                     {.needs_unnamed = !replaces_unnamed_statement(core_.first_request()),
                      .pipelines = core_.identity().is_pooled() && configurations_match()}))
        return;
    release(reader.announcements);
    reader.take_refused_statements(); // they stay valid on the primary
    if (!core_.in_transaction() && !configurations_match()) {
        return_to_primary("unavailable");
        return reader.probe(); // for a reload that it has yet to notice
    }
    if (!core_.in_transaction())
        conversation_.transcript().begin(core_.first_request(), conversation_.state(), true);
    read_.stage = Read::Stage::sent;
    reader.send(core_.first_request().bytes);
}

void Split::return_to_primary(const char *reason) {
    core_.counters().split_transactions[reason]++;
    const bool was_reading = core_.is(State::reading);
    const bool was_sent = reader_is_answering();
    read_ = {};
    core_.enter(State::detached);
    if (!was_reading)
        return;
    Backend &reader = core_.second();
    if (was_sent && reader.is_open()) {
        StatementNames changed;
        for (const StatementChange &change : core_.first_request().changes)
            changed.insert(change.name);
        reader.discard_answer(changed);
    }
    if (leaves_reader_)
        reader.log_out();
    else
        reader.roll_back();
    recovery_.take_over_from_reader(block_.start_time);
}

bool Split::would_use_reader() const {
    return !core_.has_ended() && core_.can_move() && core_.is_between_transactions() && !core_.second().is_open();
}

void Split::leave_reader() {
    leaves_reader_ = true;
    if (!core_.is(State::reading))
        drop_reader();
}

void Split::drop_reader() {
    core_.second().log_out();
    if (core_.is(State::reading) && core_.has_request())
        return_to_primary("failed");
}

void Split::remember_as_declined() {
    if (declined_.size() >= declined_keys_max)
        declined_.clear();
    declined_.insert(key_);
}

// ---- the reader's answer ----

// Returns true if the report means that the request belongs on the primary.
bool Split::take_report(std::string_view body) {
    if (routing::decode_message(body, block_)) {
        read_.has_more_statements = false;
        if (block_.keeps_results)
            conversation_.transcript().require_same_results();
    } else if (body.starts_with(routing::MayDecline::kind)) {
        read_.may_decline = !transaction_needs_reader();
    } else if (body.starts_with(routing::CustomSetting::kind)) {
        conversation_.take_report(body);
    } else if (body.starts_with(routing::Mobility::kind) &&
               (core_.second().reports().mobility.pin != routing::Pin::none ||
                core_.second().reports().mobility.keeps_backend)) {
        leaves_reader_ = true;
        return true;
    }
    // The standby has reloaded its configuration at the start of this request.
    if (body.starts_with(routing::Mobility::kind))
        return !core_.in_transaction() && conversation_.can_resend() && !configurations_match();
    return body.starts_with(routing::Declined::kind) || body.starts_with(routing::Settings::kind);
}

void Split::reader_event(Backend::Event event, const Piece &piece) {
    if (event == Backend::Event::answer && reader_is_answering())
        take_piece(piece);
    else if (event == Backend::Event::ready && reader_is_answering() && !configurations_match())
        return_to_primary("unavailable");
}

void Split::take_piece(const Piece &piece) {
    const std::string_view body = piece.whole() ? piece.body() : "";
    const bool declines = piece.type == routing::message_type;
    if (declines && !take_report(body))
        return;
    const std::string_view sqlstate = piece.type == 'E' ? error_field(body, 'C') : "";
    // pg_terminate_backend() and transaction_timeout end the session.
    if (piece.type == 'E' && is_fatal(body) && (sqlstate == "57P01" || sqlstate == "25P04"))
        return core_.end(read_error(body));
    if (piece.type == 'E' && is_fatal(body))
        return drop_reader();
    if (read_.is_stale && may_depend_on_data(piece))
        return return_to_primary("behind");
    // A cancel or a timeout is final. So is an ordinary error, if asking the primary could lose the transaction.
    const bool stays = transaction_needs_reader();
    read_.has_failed = read_.has_failed || sqlstate == "57014" || (stays && routing::is_same_on_all_servers(sqlstate));
    // The primary would repeat a notice, so only the primary sends one.
    const bool is_doubtful = declines || piece.type == 'E' || (piece.type == 'N' && !stays);
    // No row may leave while the rest of the request may yet need the primary.
    const bool overflows =
        (read_.has_more_statements || read_.may_decline) && piece.type != 'Z' && !conversation_.holds_back(piece);
    if ((is_doubtful || overflows) && !read_.has_failed && !conversation_.has_failed_block() &&
        (conversation_.can_resend() || (declines && conversation_.can_fail()))) {
        remember_as_declined();
        leaves_reader_ = leaves_reader_ || !is_doubtful || !conversation_.can_resend();
        return return_to_primary("declined");
    }
    read_.has_failed = read_.has_failed || piece.type == 'E';
    if (declines) {
        remember_as_declined();
        read_.was_declined = true;
    } else if (piece.type == 'Z' && read_.was_declined && !read_.has_failed) {
        drop_reader();
    } else {
        deliver(piece);
    }
}

void Split::deliver(const Piece &piece) {
    conversation_.from_server(piece);
    if (!conversation_.requests().is_tracked())
        return core_.end("protocol", std::nullopt);
    if (piece.type != 'Z')
        return;
    core_.note_answer(core_.second_place());
    recovery_.note_answer(core_.second_place());
    read_ = {};
    primary_seems_idle_ = true;
    if (core_.in_transaction())
        return;
    core_.counters().split_transactions["answered"]++;
    core_.enter(conversation_.is_busy() ? State::routing : State::detached);
    if (leaves_reader_)
        drop_reader();
}

} // namespace pg_ha::router
