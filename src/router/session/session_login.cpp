// SPDX-License-Identifier: PostgreSQL
//
// The logins of a session's backends. The client sees only the first one, and nothing of an attempt that fails and can
// be repeated.
#include "session.hpp"

namespace pg_ha::router {

void Session::server_connected(Place place, const Channel &channel) {
    const bool is_main = place == main_;
    const routing::Request request = login_request(channel, split_ && !is_main);
    Backend::Login login{channel, logged_in_ ? std::make_shared<Authentication>(*authentication_) : authentication_};
    if (logged_in_)
        login.channel.cluster = cluster_;
    if (request.resumes) {
        put_routing(login.resume, resume_request(is_main));
        login.settings = conversation_.state.settings;
    }
    if (split_ && !is_main)
        split_->wants_reader = split_->leaves_reader = false;
    if (sharing_ && is_main)
        sharing_->main_is_borrowed = false;
    *backends_[place] = Backend(parameters_, request, std::move(login));
}

routing::Resume Session::resume_request(bool is_main) const {
    routing::Resume resume{conversation_.state.settings, conversation_.position, is_main && has_lost_transaction(),
                           previous_};
    resume.has_left_standby = split_ && split_->was_given_up;
    resume.ticket = ticket_;
    resume.replay_obstacle = transcript().obstacle();
    if (replay_ && options_.read_only)
        resume.position = position();
    if (unresolved_) {
        resume.first_unanswered = unresolved_->first_request;
        resume.search_from = unresolved_->search_from;
    }
    return resume;
}

routing::Request Session::login_request(const Channel &channel, bool of_reader) const {
    routing::Request request{.connection = channel.id,
                             .cancel_key = cancel_key_,
                             .read_only = options_.read_only || of_reader,
                             .resumes = logged_in_ && !of_reader,
                             .keeps_passwords = options_.keep_passwords,
                             .reports_seen = options_.reports_seen,
                             .client_facts = options_.client_facts,
                             .pooled = is_pooled()};
    if (split_)
        request.splitting = of_reader ? routing::Splitting::standby : routing::Splitting::primary;
    if (options_.has_key) {
        request.client_address = options_.client_address;
        request.client_port = options_.client_port;
        request.client_uses_tls = options_.client_uses_tls;
        if (authentication_->relays())
            request.certificate = options_.certificate;
    }
    return request;
}

void Session::keys_derived(Place place) {
    if (backends_[place]->keys_derived() != Backend::Event::failed)
        return;
    place == main_ ? login_failed({}) : server_lost(place, Loss::closed);
    advance();
}

// For a new main backend. A transaction is not lost while it continues on a standby, or can be replayed.
bool Session::has_lost_transaction() const {
    return conversation_.in_transaction() && route_ == Route::main && !replay_;
}

void Session::finish_login() {
    release(ticket_);
    last_refusal_.reset();
    const bool has_moved = !sharing_ || arrives_at_server();
    if (logged_in_) {
        counters_.sessions_moved += has_moved && !has_ended_ ? 1 : 0;
        return has_ended_ ? void() : take_announcements();
    }
    if (options_.is_for_console && !main().reports().admitted.may_monitor)
        return end(Error{"42501", "permission denied for the console of pg_ha_router", "",
                         "Grant the role pg_monitor to this user."});
    cluster_ = main().cluster();
    if (sharing_)
        remember_admission();
    admit_client(std::exchange(main().announcements, {}));
    main().note_answered(conversation_.state);
    forwards_ = true;
    if (options_.is_for_console)
        end(std::nullopt);
}

void Session::admit_client(std::string_view messages) {
    for_each_message(messages, [this](const Piece &piece) {
        if (std::string_view given = piece.body();
            piece.type == 'K' && (sharing_ || routing::decode(given, cancel_key_))) {
            std::string key;
            routing::encode(key, cancel_key_);
            return put_message(to_client, 'K', key + options_.cancel_tail);
        }
        to_client += piece.bytes;
        if (piece.type == 'S')
            conversation_.parameters += piece.bytes;
    });
    put_message(to_client, 'Z', "I");
    logged_in_ = true;
    std::string().swap(options_.certificate);
    authentication_->finish(options_.keep_passwords);
}

// After a login or an exchange of the router's own. The reader may be in the middle of a message.
void Session::take_announcements() {
    if (replay_)
        return postpone_parameters();
    conversation_.mobility.configuration = main().reports().mobility.configuration;
    if (!main().was_attached_to(cancel_key_) || (sharing_ && !main().has_settings_of(conversation_.state)))
        return release(main().announcements);
    // Another client may have been told of a reload. A transaction on the reader has parameters of its own.
    if (main().is_pooled() && route_ == Route::main && main().parameters() != conversation_.parameters)
        main().announcements += main().parameters();
    conversation_.mobility = main().reports().mobility;
    for (const std::string &name : main().take_refused_statements())
        conversation_.state.statements.remove(name);
    if (!main().announcements.empty() && !conversation_.client_is_inside_message())
        conversation_.announce(std::exchange(main().announcements, {}), to_client);
}

// Also for an exchange of the router's own. In that, a shutdown is announced, so 57P01 means pg_terminate_backend().
void Session::login_failed(const Piece &piece) {
    if (sharing_ && survives_in_pool(piece))
        return;
    const Error error = main().error();
    const std::string &code = error.sqlstate;
    const bool is_of_server =
        main().is_logged_in() ? code == "57P05" : code == "57P01" || code == "57P03" || code == "08001";
    // A session that moves also waits for the backend that it has left to free its connection slot, and for a router
    // key to be corrected.
    if (is_of_server || (logged_in_ && (!main().is_welcomed() || is_transient(code)))) {
        last_refusal_ = error;
        return lose_main(Loss::closed);
    }
    if (logged_in_)
        return code == "57P01" ? end(error) : end_moving(code == "HA011" ? "commit_lost" : "resume_failed", error);
    if (piece.type != 'E' || !piece.whole())
        return end(error);
    to_client += main().announcements;
    to_client += piece.bytes;
    end(std::nullopt);
    last_refusal_ = error;
}

// ---- leaving a healthy server ----

void Session::leave_server() {
    if (!split_) {
        is_leaving_ = main().is_logged_in() && can_move() && !sharing_;
        return;
    }
    split_->leaves_reader = true;
    if (route_ != Route::reader)
        drop_reader();
}

void Session::stay() {
    if (!std::exchange(is_leaving_, false))
        return;
    second().log_out();
    advance();
}

void Session::change_to_successor() {
    if (!can_move())
        return stay();
    if (!second().is_ready() || conversation_.in_transaction() || (forwards_ && conversation_.is_busy()) ||
        (forwards_ && client_frames_.inside_message()) || conversation_.client_is_inside_message())
        return;
    if (!second().takes_attach() && !second().has_settings_of(conversation_.state))
        return stay();
    // The session may have read more since the successor's login.
    if (options_.read_only)
        required_ = position();
    is_leaving_ = false;
    close_main();
    main_ = second_place();
    counters_.sessions_moved++;
    if (main().has_settings_of(conversation_.state))
        take_announcements();
}

} // namespace pg_ha::router
