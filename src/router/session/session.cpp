// SPDX-License-Identifier: PostgreSQL
//
// The events of a session, and the messages between its client and its main backend.
#include "session.hpp"

#include "request_shape.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

constexpr std::size_t login_message_bytes_max = 65536;
constexpr std::size_t unsent_bytes_max = 65536;

bool begins_request(const Piece &piece) {
    return piece.first && piece.type != 'c' && piece.type != 'd' && piece.type != 'f' && piece.type != 'H';
}

} // namespace

Session::Session(const StartupPacket &startup, SessionOptions options, Counters &counters)
    : to_client(startup.negotiation), options_(std::move(options)), counters_(counters),
      parameters_(startup.parameters), replication_(startup.replication),
      authentication_(std::make_shared<Authentication>(startup.user, options_.has_key)) {
    transcript().totals = &counters.replay_totals;
    if (options_.read_only)
        parameters_ += zero_terminated("default_transaction_read_only") + zero_terminated("on");
    if (replication_)
        conversation_.requests().lose_track();
    if (options_.splits && !replication_)
        split_ = std::make_unique<Split>();
    if (options_.pooled_key != 0) {
        sharing_ = std::make_unique<Sharing>();
        sharing_->application_name = find_parameter(parameters_, "application_name");
        cancel_key_ = options_.pooled_key;
    }
}

// ---- from the client ----

void Session::from_client(std::string_view bytes) {
    while (!has_ended_ && !client_has_terminated_) {
        if (!logged_in_ && !authentication_->awaits_client()) {
            early_input_ += bytes;
            break;
        }
        const std::optional<Piece> piece =
            client_frames_.next(bytes, logged_in_ ? routing::message_bytes_max : login_message_bytes_max);
        if (!piece)
            break;
        client_piece(*piece);
    }
    advance();
    if (client_frames_.broken() && !has_ended_) {
        counters_.refused["invalid_input"]++;
        end_now(Error{"08P01", "invalid message length"});
    }
}

void Session::client_piece(const Piece &piece) {
    if (piece.type == 'X') {
        client_has_terminated_ = true;
        return forwards_ && has_request() ? main().pass_terminate() : void();
    }
    if (!logged_in_) {
        Output output;
        if (const std::optional<Error> error = authentication_->from_client(piece, output)) {
            withdraw_admission();
            return end(error);
        }
        to_client += output.to_client;
        main().to_server += output.to_server;
        return continue_repeated_login();
    }
    if (piece.type == 'p')
        return; // a password that the server in the end did not ask for
    if (piece.type == routing::message_type) {
        counters_.refused["invalid_input"]++;
        return end_now(Error{"08P01", "invalid frontend message type " + std::to_string(routing::message_type)});
    }
    // A server would close the connection without a message, and the request would seem worth a second attempt.
    if (is_too_long_for_server(piece)) {
        counters_.refused["invalid_input"]++;
        return end_now(Error{"08P01", "invalid message length", "",
                             "PostgreSQL accepts less than 1 GB for a statement with all its parameters."});
    }
    if (is_between_transactions() && (split_ || is_leaving_ || is_behind()) && begins_request(piece) &&
        may_interpose()) {
        forwards_ = false;
        route_ = split_ ? Route::undecided : Route::main;
    }
    const bool is_sent = forwards_ && !conversation_.is_skipping() && (piece.first || has_message_start_);
    has_message_start_ = is_sent;
    if (is_sent)
        main().to_server += piece.bytes;
    conversation_.from_client(piece, is_sent, to_client);
    if (!forwards_ && !conversation_.requests().is_tracked())
        end_moving("protocol", std::nullopt);
}

bool Session::takes_client_data() const {
    if (!early_input_.empty())
        return false;
    const Requests &requests = conversation_.requests();
    if (forwards_ || conversation_.is_skipping())
        return requests.queue().size() < Requests::count_max;
    return requests.kept_bytes() < unsent_bytes_max;
}

void Session::client_closed() {
    client_has_terminated_ = client_has_closed_ = true;
    advance();
}

// ---- from the servers ----

void Session::from_server(Place place, std::string_view bytes) {
    Backend &backend = *backends_[place];
    while (backend.is_open()) {
        const std::optional<Piece> piece = backend.frames.next(bytes);
        if (!piece)
            break;
        const Backend::Event event = backend.receive(*piece, to_client);
        if (place == main_)
            main_event(event, *piece);
        else if (event == Backend::Event::failed || event == Backend::Event::unavailable ||
                 backend.reports().has_unreadable)
            server_lost(place, Loss::closed);
        else if (event == Backend::Event::answer && reader_is_answering())
            reader_piece(*piece);
        else if (event == Backend::Event::ready && reader_is_answering() && !configurations_match())
            return_to_primary("unavailable");
    }
    if (backend.frames.broken())
        server_lost(place, Loss::silent);
    early_input_.empty() ? advance() : from_client(std::exchange(early_input_, {}));
}

void Session::main_event(Backend::Event event, const Piece &piece) {
    switch (event) {
    case Backend::Event::none:
        return;
    case Backend::Event::answer:
        return main_piece(piece);
    case Backend::Event::login_report:
        if (routing::Outcome outcome; routing::decode_message(piece.body(), outcome))
            return resolve(outcome);
        // The settings that a later backend reports are those that it was given.
        return logged_in_ && piece.body().starts_with(routing::Settings::kind)
                   ? void()
                   : conversation_.take_report(piece.body());
    case Backend::Event::logged_in:
        return finish_login();
    case Backend::Event::ready:
        if (!logged_in_)
            return take_confirmation();
        take_announcements();
        return note_primary_position();
    case Backend::Event::failed:
        return login_failed(piece);
    case Backend::Event::unavailable:
        return main_unavailable(piece);
    case Backend::Event::cancelled:
        server_cancels_ = server_cancels_ || (route_ == Route::reader && has_request());
        return;
    }
}

void Session::main_piece(const Piece &piece) {
    const bool ends_session = piece.type == 'E' && piece.whole() && is_fatal(piece.body());
    // This backend cannot tell whether the client is idle. idle_timeout_ms() covers that.
    if (ends_session && (!forwards_ || (split_ && split_->primary_seems_idle)) &&
        error_field(piece.body(), 'C') == "57P05")
        return lose_main(Loss::closed, routing::Unavailable{true, true});
    if (!forwards_) {
        if (ends_session)
            end(read_error(piece.body()));
        else if (piece.type == 'A' && piece.whole() && !conversation_.client_is_inside_message())
            to_client += piece.bytes;
        else if (is_replaying())
            replayed_piece(piece);
        return;
    }
    conversation_.from_server(piece, to_client);
    if (ends_session) {
        conversation_.flush(to_client);
        end(std::nullopt);
    } else if (piece.type == 'Z') {
        count_answer();
        count_unprotected();
        if (sharing_)
            sharing_->uses_unlogged_tables = false;
        main().note_answered(conversation_.state);
        if (options_.read_only)
            conversation_.position = main().reports().reached;
        if (split_)
            split_->primary_seems_idle = split_->was_given_up = false;
    }
}

void Session::count_answer() {
    attempts_ = {};
    answered_.requests++;
    answered_.transactions += in_transaction() ? 0 : 1;
}

void Session::note_server_position(std::uint32_t timeline, std::uint64_t lsn) {
    if (main().is_logged_in() && !conversation_.is_busy())
        main().note_flushed(timeline, lsn);
}

// ---- the next step ----

// Runs after each event.
void Session::advance() {
    if (is_leaving_ && !has_ended_)
        change_to_successor();
    if (route_ != Route::main)
        route_request();
    if (replay_)
        start_replay();
    else if (route_ == Route::main && !forwards_ && has_request())
        send_to_main();
    if (has_ended_)
        return;
    // A client that is not even authenticated must not cost the pool a backend.
    if (repeated_admission() != nullptr && main().is_logged_in() && !main().is_ready())
        return;
    if (client_has_terminated_ && (!has_request() || (forwards_ && client_has_closed_)))
        return end(std::nullopt);
    if (!is_between_transactions())
        return;
    if (pending_end_ && conversation_.requests().is_tracked())
        return end(*pending_end_);
    if (const routing::Pin own = pin_of_router();
        own != main().listed_pin() && forwards_ && may_interpose() && !client_frames_.inside_message())
        forwards_ = !attach_to(main(), {.pin = own});
}

bool Session::attach_to(Backend &backend, Backend::AttachOptions options) {
    if (sharing_)
        options.client = pooled_client();
    return backend.attach(replay_ ? replay_->state_before() : conversation_.state, options);
}

void Session::send_to_main() {
    if (!main().is_ready() || yield_to_replays())
        return;
    if (!conversation_.in_transaction() && (is_leaving_ || is_behind()))
        return;
    if (attach_to(main(), {.needs_unnamed = !replaces_unnamed_statement(first_request()),
                           .begins_block = has_lost_transaction(),
                           .pin = pin_of_router(),
                           .pipelines = is_pooled()}))
        return;
    // Such a backend does not report sequences, so their values would become outdated.
    if (!main().takes_attach())
        conversation_.state.sequences.clear();
    forwards_ = has_message_start_ = true;
    conversation_.resend(main().to_server);
    if (client_has_terminated_ && !client_frames_.inside_message())
        main().pass_terminate();
}

// True if the router can tell the answer to a request of its own from those to the client's.
bool Session::may_interpose() const {
    return conversation_.requests().is_tracked() && !conversation_.requests().may_get_spare_ready();
}

bool Session::needs_main() const {
    if (!logged_in_)
        return !waits_for_own_proof();
    return unresolved_ || has_ticket() || (route_ == Route::main && has_request()) || read_without_position() != 0;
}

bool Session::wants_server(Place place) const {
    if (has_server(place) || has_ended_)
        return false;
    if (place == main_)
        return needs_main() || replay_;
    return split_ ? split_->wants_reader : is_leaving_ && !conversation_.in_transaction();
}

// ---- waiting for WAL replay ----

void Session::require_position(const routing::Position &position) {
    if (is_between_transactions())
        required_ = std::max(required_, position, routing::is_before);
}

bool Session::is_behind() const { return !split_ && routing::is_before(main().reports().reached, required_); }

std::optional<Place> Session::waits_for_wal() const {
    if (forwards_ || !has_request())
        return std::nullopt;
    if (!split_)
        return main().is_logged_in() && !in_transaction() && is_behind() ? std::optional(main_) : std::nullopt;
    const Read &read = split_->read;
    const bool waits =
        read.stage == Read::Stage::needs_wal && routing::is_before(second().reports().reached, read.required);
    return waits ? std::optional(second_place()) : std::nullopt;
}

void Session::probe_wal() {
    if (const std::optional<Place> place = waits_for_wal(); place && backends_[*place]->is_ready())
        backends_[*place]->probe();
}

void Session::stop_waiting_for_wal() {
    if (!waits_for_wal())
        return;
    if (!split_ && sharing_)
        return can_move() && reason_to_keep() == nullptr ? close_main() : void();
    if (!split_)
        return leave_server();
    if (transaction_needs_reader())
        split_->read = {.stage = Read::Stage::needs_wal, .is_stale = true};
    else
        return_to_primary("behind");
    advance();
}

// ---- state ----

routing::Pin Session::pin_of_router() const {
    if (main().reports().has_unreadable)
        return routing::Pin::unreadable_message;
    if (!conversation_.requests().is_tracked())
        return replication_ ? routing::Pin::replication : routing::Pin::protocol;
    return conversation_.state.statements.can_be_restored() ? routing::Pin::none : routing::Pin::prepared_statements;
}

routing::Pin Session::pin() const {
    if (sharing_ && sharing_->uses_unlogged_tables)
        return routing::Pin::unlogged_tables;
    return conversation_.mobility.pin != routing::Pin::none ? conversation_.mobility.pin : pin_of_router();
}

routing::Position Session::position() const {
    return std::max({conversation_.position, main().reports().seen.position, required_}, routing::is_before);
}

std::size_t Session::memory_bytes() const {
    return sizeof(*this) + 2 * sizeof(Backend) + parameters_.size() + conversation_.memory_bytes();
}

// ---- ending ----

bool Session::is_waiting() const {
    if (forwards_ || has_ended_ || authentication_->awaits_client() || is_replaying())
        return false;
    // A read that only lacks the primary's answer is like any other request that a server has.
    return needs_main() && !(route_ == Route::reader && main().is_logged_in());
}

void Session::time_out(const Error &error, const char *reason) {
    if (logged_in_)
        return end_moving(reason, error);
    counters_.refused[reason]++;
    end(error);
}

std::uint32_t Session::idle_timeout_ms() const {
    if (conversation_.is_busy() || !logged_in_ || has_ended_ || !conversation_.requests().is_tracked())
        return 0;
    const routing::Mobility &limits =
        route_ == Route::reader && second().is_logged_in() ? second().reports().mobility : conversation_.mobility;
    return in_transaction() ? limits.idle_in_transaction_timeout_ms : limits.idle_timeout_ms;
}

void Session::time_out_idle() {
    end(in_transaction() ? Error{"25P03", "terminating connection due to idle-in-transaction timeout"}
                         : Error{"57P05", "terminating connection due to idle-session timeout"});
}

void Session::end_between_transactions(const Error &error) {
    pending_end_ = std::make_unique<Error>(error);
    advance();
}

void Session::end_now(const std::optional<Error> &error) {
    const Requests &requests = conversation_.requests();
    const bool has_run = has_request() && std::ranges::any_of(requests.queue(), [](const Request &each) {
                             return each.runs || each.simple || each.closed;
                         });
    const bool may_commit = forwards_ && !options_.read_only && (has_run || !requests.is_tracked());
    end(may_commit ? std::nullopt : error);
}

// A client takes an error for a rollback, so it gets none while a commit is possible.
void Session::end(const std::optional<Error> &error) {
    if (std::exchange(has_ended_, true))
        return;
    if (!logged_in_)
        last_refusal_ = error;
    if (error && !(unresolved_ && !options_.read_only) && !conversation_.client_is_inside_message())
        put_error(to_client, "FATAL", *error);
    // A Terminate must not complete a message of the client.
    if (!can_give_back(main_))
        client_frames_.inside_message() ? main().close() : main().log_out();
    if (!can_give_back(second_place()))
        second().log_out();
    forwards_ = is_leaving_ = false;
    replay_.reset();
    route_ = Route::main;
    if (split_)
        split_->read = {};
}

} // namespace pg_ha::router
