// SPDX-License-Identifier: PostgreSQL
//
// A session in a pool: when it can give a backend back, what it does with a borrowed one, and its login without a new
// backend. Every backend begins as some session's own, so the pool needs no credentials.
#include "session.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

// They take about a second, in which this router and others close idle backends. Refusals do not count while
// the pool has a busy backend, which makes room when it returns.
constexpr int refused_logins_max = 6;

std::string without_application_name(std::string_view parameters) {
    std::string kept;
    while (!parameters.empty()) {
        const std::string_view name = take_string(parameters);
        const std::string_view value = take_string(parameters);
        kept += zero_terminated(name) + zero_terminated(name == "application_name" ? "" : value);
    }
    return kept;
}

// PostgreSQL reports such an application_name unchanged.
bool is_plain_name(std::string_view name) {
    return name.size() <= Statements::name_bytes_max &&
           std::ranges::all_of(name, [](char c) { return c >= ' ' && c <= '~'; });
}

// The port and the client's TLS.
std::string kind_of_connection(const SessionOptions &options) {
    routing::ClientFacts facts;
    routing::decode_fields(options.client_facts, facts);
    facts.cancel_tail = {};
    std::string kind;
    routing::encode_fields(kind, facts);
    for (const bool flag :
         {options.read_only, options.splits, options.client_uses_tls, options.reports_seen, options.keep_passwords})
        routing::encode(kind, flag);
    return kind;
}

} // namespace

// ---- sharing backends ----

// It covers all that a backend fixes at its login. A changed password thus separates old sessions from new ones.
void Session::compute_sharing_key() {
    routing::Settings settings;
    routing::decode_message(conversation_.state.settings, settings);
    const Credentials credentials = authentication_->credentials();
    sharing_->key =
        digest_of({cluster_, without_application_name(parameters_), kind_of_connection(options_), settings.defaults,
                   credentials.client_key.empty() ? credentials.password : credentials.client_key});
}

routing::PooledClient Session::pooled_client() {
    const std::optional<std::string> &name = sharing_->application_name;
    return {cancel_key_,
            options_.cancel_tail,
            options_.has_key ? options_.client_address : std::string_view(),
            options_.client_port,
            name.has_value(),
            name ? *name : std::string_view(),
            pin() == routing::Pin::unlogged_tables,
            std::exchange(sharing_->login_is_unlogged, false)};
}

// Returns true if the session has moved.
bool Session::arrives_at_server() {
    const std::uint64_t start = main().reports().admitted.server_start;
    const bool is_elsewhere = std::exchange(sharing_->server_start, start) != start;
    sharing_->needs_new_backend = false;
    if (is_elsewhere && logged_in_ && !options_.read_only)
        yield_ = Yield::will;
    if (const routing::PinText &reason = routing::text_of(pin()); is_elsewhere && sharing_->uses_unlogged_tables)
        end_moving(reason.code, cannot_move(reason.reason));
    return std::exchange(sharing_->has_lost_backend, false) || is_elsewhere;
}

void Session::borrow(Place place, std::unique_ptr<Backend> &backend) {
    backends_[place].swap(backend);
    // The closed backend goes to another session later.
    if (backend->id() != routing::ConnectionId())
        *backend = Backend();
    if (place != main_) {
        split_->wants_reader = split_->leaves_reader = false;
        return;
    }
    sharing_->main_is_borrowed = true;
    last_refusal_.reset();
    if (!logged_in_)
        return main().check_login();
    if ((arrives_at_server() || has_lost_transaction()) && !has_ended_) {
        counters_.sessions_moved++;
        std::string resume;
        routing::encode_message(resume, resume_request(true));
        attach_to(main(), {.needs_unnamed = false, .resume = resume});
    }
    advance();
}

bool Session::can_give_back(Place place) const {
    if (!sharing_ || options_.is_for_console || !backends_[place]->can_be_shared())
        return false;
    if (place != main_)
        return route_ == Route::main;
    // After a lost transaction, the backend expects the block that stands for it.
    return !logged_in_ ||
           (!needs_main() && !has_lost_transaction() && !replay_ && !(forwards_ && client_frames_.inside_message()) &&
            reason_to_keep() == nullptr && main().listed_pin() == routing::Pin::none);
}

void Session::give_back(Place place, std::unique_ptr<Backend> &backend) {
    if (place == main_) {
        if (split_)
            required_ = position();
        sharing_->uses_unlogged_tables = pin() == routing::Pin::unlogged_tables;
        forwards_ = false;
        previous_ = {};
    }
    release(backends_[place]->announcements);
    backends_[place].swap(backend);
}

const char *Session::reason_to_keep() const {
    if (!main().is_logged_in())
        return nullptr;
    if (!main().is_pooled())
        return "old_release";
    if (const routing::Mobility &mobility = main().reports().mobility; mobility.keeps_backend)
        return routing::text_of_keeping(mobility.pin).code;
    if (const Statement &unnamed = conversation_.state.statements.unnamed();
        unnamed.version != 0 && !unnamed.can_be_restored())
        return routing::text_of(routing::Pin::prepared_statements).code;
    const routing::Pin own = conversation_.requests().may_get_spare_ready() ? routing::Pin::protocol : pin_of_router();
    return own != routing::Pin::none ? routing::text_of(own).code : nullptr;
}

bool Session::is_urgent() const { return !logged_in_ || unresolved_ || in_transaction() || route_ == Route::reader; }

bool Session::would_use_reader() const {
    return split_ && !has_ended_ && can_move() && is_between_transactions() && !second().is_open();
}

// For a failed login or attach. Returns false if the rules of any session apply.
bool Session::survives_in_pool(const Piece &piece) {
    const Error error = main().error();
    const std::string &code = error.sqlstate;
    if (code == "HA011" || has_ticket())
        return false;
    if (!main().is_logged_in()) {
        const bool can_wait =
            logged_in_ ? sharing_->pool_has_backends && !sharing_->needs_new_backend
                       : code == "53300" && authentication_->can_repeat() &&
                             (sharing_->pool_has_backends || ++sharing_->refused_logins <= refused_logins_max);
        if (!can_wait)
            return false;
    } else if (!sharing_->main_is_borrowed) {
        return false;
    } else {
        // An earlier client may have caused the failure, so only a new backend's refusal is final.
        sharing_->needs_new_backend = !code.starts_with("57");
    }
    last_refusal_ = error;
    lose_main(Loss::closed, routing::Unavailable{true, piece.type == 'E' && is_fatal(piece.body())});
    return true;
}

// ---- repeating a login ----

Digest Session::login_key() const {
    const std::string name = sharing_->application_name.value_or("");
    return digest_of({without_application_name(parameters_), is_plain_name(name) ? "" : name,
                      kind_of_connection(options_), options_.client_address});
}

void Session::remember_admission() {
    compute_sharing_key();
    const routing::Admitted &admitted = main().reports().admitted;
    std::shared_ptr<const Verifier> verifier = admitted.is_repeatable ? authentication_->verifier() : nullptr;
    if (verifier && reason_to_keep() == nullptr)
        sharing_->new_admission = std::make_shared<Admission>(
            Admission{admitted.fingerprint, std::move(verifier), cluster_, main().announcements, conversation_.state,
                      conversation_.mobility, sharing_->key});
}

void Session::repeat_login(std::shared_ptr<Admission> admission, Channel client_channel) {
    sharing_->repeated_login =
        std::make_unique<RepeatedLogin>(RepeatedLogin{std::move(admission), std::move(client_channel)});
}

const Admission *Session::repeated_admission() const {
    return sharing_ && sharing_->repeated_login ? sharing_->repeated_login->admission.get() : nullptr;
}

bool Session::waits_for_own_proof() const {
    return repeated_admission() != nullptr && authentication_->awaits_client();
}

void Session::take_confirmation() {
    if (repeated_admission() == nullptr)
        return;
    RepeatedLogin &login = *sharing_->repeated_login;
    const routing::Admitted &now = main().reports().admitted;
    if (!now.is_repeatable || now.fingerprint != login.admission->fingerprint)
        return withdraw_admission();
    login.is_confirmed = true;
    arrives_at_server();
    if (!authentication_->has_asked_client()) {
        Output output;
        authentication_->begin_check(login.admission->verifier, login.client_channel, output);
        to_client += output.to_client;
    }
    continue_repeated_login();
}

void Session::continue_repeated_login() {
    if (repeated_admission() == nullptr || authentication_->awaits_client())
        return;
    if (!authentication_->succeeded())
        return sharing_->repeated_login.reset();
    if (!sharing_->repeated_login->is_confirmed)
        return;
    const std::shared_ptr<Admission> admission = std::exchange(sharing_->repeated_login, nullptr)->admission;
    cluster_ = admission->cluster;
    conversation_.state = admission->state;
    conversation_.mobility = admission->mobility;
    sharing_->key = admission->sharing_key;
    sharing_->login_is_unlogged = true;
    std::string messages = admission->messages;
    if (const std::optional<std::string> &name = sharing_->application_name; name && is_plain_name(*name)) {
        std::string status;
        put_message(status, 'S', zero_terminated("application_name") + zero_terminated(*name));
        replace_parameter(messages, {'S', true, true, status});
    }
    admit_client(messages);
}

void Session::time_out_repeated_login() {
    if (waits_for_own_proof())
        sharing_->repeated_login->is_confirmed = false;
    else if (!main().is_open())
        sharing_->repeated_login.reset();
}

void Session::withdraw_admission() {
    if (repeated_admission() != nullptr)
        std::exchange(sharing_->repeated_login, nullptr)->admission->is_withdrawn = true;
}

} // namespace pg_ha::router
