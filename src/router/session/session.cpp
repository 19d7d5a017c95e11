// SPDX-License-Identifier: PostgreSQL
//
// The events of a session, and its messages while it has a backend.
#include "session.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

constexpr std::size_t login_message_bytes_max = 65536;
constexpr std::size_t unsent_bytes_max = 65536;

// After as many, the client gets the server's own error.
constexpr int interruptions_max = 5;

} // namespace

Session::Session(const StartupPacket &startup, SessionOptions options, Counters &counters)
    : output{startup.negotiation, ""}, options_(std::move(options)), counters_(counters),
      parameters_(startup.parameters), replication_(startup.replication),
      authentication_(startup.user, options_.has_key) {
    if (options_.read_only)
        parameters_ += zero_terminated("default_transaction_read_only") + zero_terminated("on");
    if (replication_)
        conversation_.requests().lose_track();
    if (options_.splits && !replication_) {
        split_ = std::make_unique<Split>();
        conversation_.statements().record_changes();
    }
}

// ---- from the client ----

void Session::from_client(std::string_view bytes) {
    while (!has_ended()) {
        const std::optional<Piece> piece =
            client_frames_.next(bytes, logged_in_ ? routing::message_bytes_max : login_message_bytes_max);
        if (!piece)
            break;
        client_piece(*piece);
    }
    if (route_ != Route::primary && !has_ended())
        route_request();
    if (client_frames_.broken() && !has_ended()) {
        counters_.refused["invalid_input"]++;
        end(is_between_transactions() ? std::optional(Error{"08P01", "invalid message length"}) : std::nullopt);
    }
}

void Session::client_piece(const Piece &piece) {
    if (piece.type == 'X') {
        if (phase_ == Phase::attached)
            output.to_server += piece.bytes;
        return end(std::nullopt);
    }
    if (!logged_in_) {
        if (const std::optional<Error> error = authentication_.from_client(piece, output))
            end(error);
        return;
    }
    if (piece.type == 'p')
        return; // a password that the server in the end did not ask for
    if (is_between_transactions() && piece.first &&
        std::string_view("cdfH").find(piece.type) == std::string_view::npos) {
        if (split_ && conversation_.requests().is_tracked())
            route_ = Route::undecided;
        else if (phase_ == Phase::attached && is_behind())
            phase_ = Phase::behind;
    }
    const bool is_sent = is_attached() && !conversation_.is_skipping() && (piece.first || has_message_start_);
    has_message_start_ = is_sent;
    if (is_sent)
        output.to_server += piece.bytes;
    conversation_.from_client(piece, is_sent, output.to_client);
    if (!is_attached() && !conversation_.requests().is_tracked())
        end_moving("protocol", std::nullopt);
}

bool Session::takes_client_data() const {
    const Requests &requests = conversation_.requests();
    if (is_attached() || conversation_.is_skipping())
        return requests.queue().size() < Requests::count_max;
    return requests.kept_bytes() < unsent_bytes_max;
}

// ---- from the server ----

void Session::from_server(std::string_view bytes) {
    while (connected_) {
        const std::optional<Piece> piece = server_frames_.next(bytes);
        if (!piece)
            break;
        if (phase_ != Phase::greeting && is_unreadable_report(*piece))
            has_unreadable_report_ = true;
        if (phase_ == Phase::attached)
            attached_piece(*piece);
        else if (phase_ == Phase::behind)
            probe_piece(*piece);
        else if (phase_ == Phase::restoring)
            restoring_piece(*piece);
        else if (phase_ == Phase::replaying)
            replayed_piece(*piece);
        else
            login_piece(*piece);
    }
    if (connected_ && server_frames_.broken())
        server_lost(Loss::silent);
    leave_if_wanted();
}

// True if the message only announces that the backend is lost to this session.
bool Session::is_shutdown_report(const Piece &piece) {
    if (!piece.whole() || replication_)
        return false;
    if (piece.type == 'N') {
        const std::string_view sqlstate = error_field(piece.body(), 'C');
        const bool announces_end = sqlstate == "57P01" || sqlstate == "57P02";
        end_was_announced_ = end_was_announced_ || announces_end;
        return announces_end;
    }
    routing::Unavailable report;
    if (piece.type != routing::message_type || !routing::decode_message(piece.body(), report))
        return false;
    const bool can_recover = can_move() && (conversation_.can_resend() || conversation_.can_fail());
    if (!report.ends_session && !(can_recover && attempts_.interruptions < interruptions_max))
        return false;
    end_was_announced_ = true;
    server_lost(Loss::closed);
    return true;
}

void Session::attached_piece(const Piece &piece) {
    if (is_shutdown_report(piece))
        return;
    const bool ends_session = piece.type == 'E' && piece.whole() && is_fatal(piece.body());
    // idle_session_timeout must not end a session that is busy on a standby.
    if (ends_session && split_ && (split_->primary_seems_idle || route_ == Route::reader) &&
        error_field(piece.body(), 'C') == "57P05") {
        end_was_announced_ = true;
        return server_lost(Loss::closed);
    }
    if (route_ == Route::reader)
        return ends_session ? end(read_error(piece.body())) : void();
    if (piece.type == routing::message_type && piece.whole() &&
        piece.body().starts_with(routing::ExternalEffects::kind))
        external_effects_ = true;
    conversation_.from_server(piece, output.to_client);
    if (ends_session) {
        conversation_.flush(output.to_client);
        end(std::nullopt);
    } else if (piece.type == 'Z') {
        ready_count_++;
        attempts_ = {};
        if (split_)
            split_->primary_seems_idle = false;
        if (position().timeline == search_from_.timeline)
            search_from_.lsn = std::max(search_from_.lsn, position().lsn);
    }
}

void Session::note_server_position(std::uint32_t timeline, std::uint64_t lsn) {
    if (phase_ == Phase::attached && !conversation_.is_busy() && timeline == search_from_.timeline)
        search_from_.lsn = std::max(search_from_.lsn, lsn);
}

// ---- waiting for replay ----

void Session::require_position(const routing::Position &position) {
    if (is_between_transactions() || split_)
        required_ = position;
}

bool Session::is_behind() const {
    return !split_ && conversation_.requests().is_tracked() && routing::is_before(position(), required_);
}

// Between transactions a Sync changes nothing, and its answer has the server's position.
void Session::probe_replay() {
    if (phase_ == Phase::behind && !std::exchange(probing_, true))
        put_message(output.to_server, 'S', "");
}

void Session::probe_piece(const Piece &piece) {
    if (is_shutdown_report(piece))
        return;
    if (piece.type == routing::message_type && piece.whole()) {
        conversation_.take_report(piece.body());
    } else if (piece.type == 'Z') {
        ready_count_++;
        probing_ = false;
        if (!is_behind())
            attach();
    } else {
        output.to_client += piece.bytes;
        if (piece.type == 'E' && piece.last)
            end(std::nullopt);
    }
}

void Session::stop_waiting_for_replay() {
    if (phase_ == Phase::behind && can_move())
        log_out();
}

// ---- other events ----

routing::Pin Session::pin() const {
    if (replication_)
        return routing::Pin::replication;
    return has_unreadable_report_ ? routing::Pin::unreadable_message : conversation_.pin();
}

void Session::leave_server() {
    wants_to_leave_ = connected_;
    leave_if_wanted();
}

void Session::leave_if_wanted() {
    if (!wants_to_leave_ || phase_ != Phase::attached || !is_between_transactions() || !can_move() ||
        server_frames_.inside_message() || client_frames_.inside_message())
        return;
    log_out();
}

void Session::log_out() {
    if (!connected_)
        return;
    put_message(output.to_server, 'X', "");
    disconnect();
}

void Session::disconnect() {
    if (phase_ == Phase::attached || phase_ == Phase::behind || phase_ == Phase::replaying)
        previous_ = channel_.id;
    connected_ = false;
    phase_ = Phase::detached;
}

bool Session::cancel() {
    if (!logged_in_ || has_ended())
        return false;
    attempts_.cancelled = conversation_.is_busy() && !conversation_.is_skipping();
    if (is_attached() || reader_is_answering())
        return true;
    if (attempts_.cancelled && route_ == Route::reader) {
        return_to_primary("skipped");
        return false;
    }
    if (attempts_.cancelled && split_ && !split_->transcript.is_empty())
        give_up_replay();
    if (attempts_.cancelled && !unresolved_ && conversation_.can_fail()) {
        conversation_.fail({"57014", "canceling statement due to user request"}, output.to_client);
        attempts_ = {};
    }
    return false;
}

bool Session::is_waiting() const {
    if (phase_ == Phase::attached || phase_ == Phase::replaying || has_ended() || authentication_.awaits_client())
        return false;
    return !logged_in_ || needs_backend();
}

void Session::time_out(const Error &error) {
    if (logged_in_)
        return end_moving("no_server", error);
    counters_.refused["no_server"]++;
    end(error);
}

// A client takes an error for a rollback, so it gets none while a commit is possible.
void Session::end(const std::optional<Error> &error) {
    if (error && !(unresolved_ && !options_.read_only) && !conversation_.client_is_inside_message())
        put_error(output.to_client, "FATAL", *error);
    connected_ = false;
    phase_ = Phase::ended;
    route_ = Route::primary;
    drop_reader();
}

} // namespace pg_ha::router
