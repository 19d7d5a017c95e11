// SPDX-License-Identifier: PostgreSQL
#include "identity.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

std::string without_application_name(std::string_view parameters) {
    std::string kept;
    kept.reserve(parameters.size());
    while (!parameters.empty()) {
        const std::string_view name = take_string(parameters);
        const std::string_view value = take_string(parameters);
        (kept += name) += '\0';
        (kept += name == "application_name" ? "" : value) += '\0';
    }
    return kept;
}

// The port and the client's TLS.
std::string kind_of_connection(const SessionOptions &options) {
    routing::ClientFacts facts;
    routing::decode_fields(options.client_facts, facts);
    facts.cancel_tail = {};
    std::string kind;
    kind.reserve(256); // for the rest of a login key
    put_fields(kind, facts);
    for (const bool flag :
         {options.read_only, options.splits, options.client_uses_tls, options.reports_seen, options.keep_passwords})
        routing::encode(kind, flag);
    return kind;
}

} // namespace

Identity::Identity(std::string parameters, const std::string &user, SessionOptions &&options)
    : options_(std::move(options)), parameters_(std::move(parameters)),
      application_name_(find_parameter(parameters_, "application_name")),
      authentication_(std::make_shared<Authentication>(user, options_.has_key)), result_{.cancel_key =
                                                                                             options_.pooled_key} {}

std::optional<std::string_view> Identity::plain_application_name() const {
    const bool is_plain = application_name_ && application_name_->size() <= Statements::name_bytes_max &&
                          std::ranges::all_of(*application_name_, [](char c) { return c >= ' ' && c <= '~'; });
    return is_plain ? std::optional<std::string_view>(application_name_) : std::nullopt;
}

// A program may reach "localhost" by either address. A router of release 1.6 without a key hands no address over.
std::string_view Identity::client_host() const {
    const std::string_view address = options_.client_address;
    return address == "::1" || address.empty() ? "127.0.0.1" : address;
}

std::string Identity::client_key() const {
    const PoolName name = pool_name_of(parameters_);
    return zero_terminated(client_host()) + zero_terminated(name.role) + name.database;
}

std::string Identity::login_key() const {
    std::string key = kind_of_connection(options_);
    routing::encode(key, std::string_view(options_.client_address));
    key += plain_application_name() ? without_application_name(parameters_) : parameters_;
    return key;
}

Digest Identity::compute_sharing_key(const std::string &cluster, const SessionState &state) const {
    routing::Settings settings;
    routing::decode_message(state.settings, settings);
    const Credentials credentials = authentication_->credentials();
    return digest_of({cluster, without_application_name(parameters_), kind_of_connection(options_), settings.defaults,
                      credentials.client_key.empty() ? credentials.password : credentials.client_key});
}

Digest Identity::credentials_key() const {
    const Credentials credentials = authentication_->credentials();
    return digest_of({credentials.user, credentials.client_key, credentials.password});
}

void Identity::finish_login(LoginResult result) {
    result_ = std::move(result);
    std::string().swap(options_.certificate);
    authentication_->finish(options_.keep_passwords);
}

// The client takes part only in the first login. Each later one works on a copy of the authentication.
Backend Identity::log_in(const Channel &channel, const routing::Resume *resume, bool is_reader) const {
    const bool is_first = resume == nullptr && !is_reader;
    Backend::Login login{channel, is_first ? authentication_ : std::make_shared<Authentication>(*authentication_)};
    if (!is_first)
        login.channel.cluster = cluster();
    if (resume != nullptr) {
        put_routing(login.resume, *resume);
        login.settings = resume->settings;
    }
    return {parameters_, request_for(channel.id, resume != nullptr, is_reader), std::move(login)};
}

routing::Request Identity::request_for(const routing::ConnectionId &id, bool resumes, bool is_reader) const {
    routing::Request request{.connection = id,
                             .cancel_key = cancel_key(),
                             .read_only = options_.read_only || is_reader,
                             .resumes = resumes,
                             .keeps_passwords = options_.keep_passwords,
                             .reports_seen = options_.reports_seen,
                             .client_facts = options_.client_facts,
                             .pooled = is_pooled(),
                             .client_host = client_host()};
    if (options_.splits)
        request.splitting = is_reader ? routing::Splitting::standby : routing::Splitting::primary;
    if (options_.has_key) {
        request.client_address = options_.client_address;
        request.client_port = options_.client_port;
        request.client_uses_tls = options_.client_uses_tls;
        if (authentication_->relays())
            request.certificate = options_.certificate;
    }
    return request;
}

routing::PooledClient Identity::pooled_client(bool uses_unlogged_tables) {
    return {.cancel_key = cancel_key(),
            .cancel_tail = options_.cancel_tail,
            .address = options_.has_key ? options_.client_address : std::string_view(),
            .port = options_.client_port,
            .has_application_name = application_name_.has_value(),
            .application_name = application_name_ ? *application_name_ : std::string_view(),
            .uses_unlogged_tables = uses_unlogged_tables,
            .is_new = std::exchange(result_.is_unlogged, false),
            .host = client_host()};
}

} // namespace pg_ha::router
