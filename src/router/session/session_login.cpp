// SPDX-License-Identifier: PostgreSQL
//
// A session's way onto a backend: the first login, and each later one with the restoration of its state. The client
// sees nothing of an attempt that fails and can be repeated.
#include "session.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

constexpr std::size_t login_messages_bytes_max = 65536;

} // namespace

void Session::server_connected(const Channel &channel) {
    channel_ = channel;
    if (!cluster_.empty())
        channel_.cluster = cluster_;
    connected_ = true;
    phase_ = Phase::greeting;
    server_frames_ = {};
    login_messages_.clear();
    ready_count_ = 0;
    has_outcome_ = wants_to_leave_ = probing_ = end_was_announced_ = has_unreadable_report_ = false;
    authentication_.begin_attempt(channel);
    output.to_server = greeting(parameters_, login_request(channel), channel_);
}

routing::Request Session::login_request(const Channel &channel) const {
    routing::Request request{.connection = channel.id,
                             .cancel_key = logged_in_ ? cancel_key_ : 0,
                             .read_only = options_.read_only,
                             .resumes = logged_in_,
                             .keeps_passwords = options_.keep_passwords,
                             .splitting = split_ ? routing::Splitting::primary : routing::Splitting::none};
    if (options_.has_key) {
        request.client_address = options_.client_address;
        request.client_port = options_.client_port;
        request.client_uses_tls = options_.client_uses_tls;
        if (authentication_.relays())
            request.certificate = options_.certificate;
    }
    return request;
}

// A standby's transaction is not lost while it can be replayed.
bool Session::has_lost_transaction() const {
    return conversation_.in_transaction() && !(split_ && !split_->transcript.is_empty());
}

void Session::login_piece(const Piece &piece) {
    if (!piece.whole() || login_messages_.size() > login_messages_bytes_max)
        return login_failed({"08P01", "the server has sent too much during the login"}, "");
    if (phase_ == Phase::greeting) {
        const Welcomed welcomed = read_welcome(piece, channel_);
        if (welcomed.error)
            return login_failed(*welcomed.error, "");
        cluster_ = welcomed.cluster;
        phase_ = Phase::login;
    } else if (piece.type == 'E') {
        login_failed(read_error(piece.body()), piece.bytes);
    } else if (piece.type == 'R') {
        if (const std::optional<Error> error = authentication_.from_server(piece.body(), output))
            return login_failed(*error, "");
        if (authentication_.succeeded() && logged_in_)
            send_resume();
        else if (authentication_.succeeded())
            login_messages_.insert(0, piece.bytes);
    } else if (piece.type == routing::message_type) {
        login_report(piece.body());
    } else if (piece.type == 'Z') {
        finish_login();
    } else if (!is_shutdown_report(piece) && (!logged_in_ || piece.type == 'S')) {
        login_messages_ += piece.bytes;
        if (std::string_view key = piece.body(); piece.type == 'K')
            routing::decode(key, cancel_key_);
    }
}

void Session::login_report(std::string_view body) {
    if (routing::ScramSecret secret; routing::decode_message(body, secret)) {
        authentication_.take_secret(secret.keys);
    } else if (!authentication_.succeeded()) {
        login_failed({"08P01", "the server has sent a report before the authentication"}, "");
    } else if (routing::Started started; routing::decode_message(body, started)) {
        search_from_ = started.position;
    } else if (routing::Outcome outcome; routing::decode_message(body, outcome)) {
        has_outcome_ = true;
        resolve(outcome);
    } else {
        conversation_.take_report(body);
    }
}

// `message` is the server's own ErrorResponse, if there is one.
void Session::login_failed(const Error &error, std::string_view message) {
    // A session that moves also waits for the backend that it has left to free its connection slot, and for a router
    // key to be corrected.
    const bool may_pass = error.sqlstate == "57P01" || error.sqlstate == "57P03" || error.sqlstate == "08001" ||
                          (logged_in_ && (phase_ == Phase::greeting || is_transient(error.sqlstate)));
    if (may_pass) {
        last_refusal_ = error;
        return server_lost(Loss::closed);
    }
    if (logged_in_)
        return end_moving(error.sqlstate == "HA011" ? "commit_lost" : "resume_failed", error);
    if (message.empty())
        return end(error);
    output.to_client += login_messages_;
    output.to_client += message;
    end(std::nullopt);
}

void Session::send_resume() {
    routing::Resume resume{conversation_.settings(), position(), has_lost_transaction(), previous_};
    if (unresolved_) {
        resume.first_unanswered = unresolved_->first_request;
        resume.search_from = unresolved_->search_from;
    }
    put_routing(output.to_server, resume);
}

void Session::finish_login() {
    if (!authentication_.succeeded() || logged_in_ != has_outcome_)
        return login_failed({"08P01", "the server has ended the login early"}, "");
    ready_count_ = 1;
    last_refusal_.reset();
    external_effects_ = false;
    output.to_client += login_messages_;
    login_messages_ = std::string();
    channel_ = {.id = channel_.id};
    options_.certificate = std::string();
    authentication_.finish(options_.keep_passwords);
    if (!std::exchange(logged_in_, true)) {
        put_message(output.to_client, 'Z', "I");
        phase_ = Phase::attached;
        return;
    }
    counters_.sessions_moved++;
    phase_ = Phase::restoring;
    if (split_)
        split_->outdated.clear();
    if (restoration_.emplace(conversation_.statements(), has_lost_transaction(), output.to_server).is_done())
        attach();
}

void Session::restoring_piece(const Piece &piece) {
    if (is_shutdown_report(piece) || !restoration_)
        return;
    if (piece.type == routing::message_type && piece.whole())
        return take_unseen_report(piece.body());
    const bool is_error = piece.type == 'E' && piece.whole();
    if ((is_error && is_fatal(piece.body())) ||
        !restoration_->from_server(piece, conversation_.statements(), output.to_server))
        return login_failed(read_error(piece.body()), "");
    if (piece.type != 'Z')
        return;
    ready_count_++;
    if (restoration_->is_done())
        attach();
}

// For requests of the router's own, whose answers the client does not get.
void Session::take_unseen_report(std::string_view body) {
    external_effects_ = external_effects_ || body.starts_with(routing::ExternalEffects::kind);
    conversation_.take_report(body);
}

void Session::attach() {
    restoration_.reset();
    if (split_ && !split_->transcript.is_empty()) {
        phase_ = Phase::replaying;
        return split_->transcript.start_replay(output.to_server);
    }
    if (needs_backend() && !conversation_.in_transaction() && is_behind()) {
        phase_ = Phase::behind;
        return;
    }
    phase_ = Phase::attached;
    has_message_start_ = needs_backend();
    conversation_.resend(output.to_server);
}

} // namespace pg_ha::router
