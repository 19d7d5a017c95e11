// SPDX-License-Identifier: PostgreSQL
//
// An idle session as bytes, for a router that takes its client over. That router may be of another release, so these
// records follow the rules of routing/encoding.hpp.
#include "session.hpp"

namespace pg_ha::router {

namespace {

struct ExportedStatement {
    std::string_view name{};
    std::string_view message{};
    std::string_view description{};
    bool needs_contract = false;
    static auto fields(auto &self) { return std::tie(self.name, self.message, self.description, self.needs_contract); }
};

struct ExportedSession {
    // A release whose sessions have state that an older one must not ignore uses another kind.
    static constexpr char kind = '1';

    // The login that the next backend would get, and the ID of the last one.
    routing::Request request{};
    bool has_key = false;
    Credentials credentials{};
    std::string_view startup_parameters{};
    std::string_view cancel_tail{};
    std::string_view cluster{};

    routing::Position position{};
    routing::Position required{};
    routing::Mobility mobility{};
    std::string_view parameter_statuses{};
    std::string_view settings{};
    std::string_view custom_settings{};
    std::string_view statements{};
    std::string_view sequences{};

    static auto fields(auto &self) {
        return std::tie(self.request, self.has_key, self.credentials, self.startup_parameters, self.cancel_tail,
                        self.cluster, self.position, self.required, self.mobility, self.parameter_statuses,
                        self.settings, self.custom_settings, self.statements, self.sequences);
    }
    [[nodiscard]] bool is_understood() const {
        return routing::is_list_of<ExportedStatement>(statements) &&
               routing::is_list_of<routing::SequenceValue>(sequences);
    }
};

} // namespace

std::optional<std::string> Session::export_idle() const {
    if (has_ended_ || (sharing_ && main().is_open()) || !can_move() || !is_between_transactions() || !may_interpose() ||
        !to_client.empty() || !client_frames_.is_between_messages() || conversation_.client_is_inside_message())
        return std::nullopt;
    const SessionState &state = conversation_.state;
    std::string statements;
    const auto add = [&statements](std::string_view name, const Statement &each) {
        routing::encode(statements, ExportedStatement{name, each.message, each.description, each.needs_contract});
    };
    add("", state.statements.unnamed());
    for (const auto &[name, statement] : state.statements.named())
        add(name, statement);
    std::string bytes;
    routing::encode_message(
        bytes, ExportedSession{login_request({.id = main().is_logged_in() ? main().id() : previous_}, false),
                               options_.has_key, authentication_->credentials(), parameters_, options_.cancel_tail,
                               cluster_, conversation_.position, split_ ? position() : required_,
                               conversation_.mobility, conversation_.parameters, state.settings, state.custom_settings,
                               statements, state.encoded_sequences()});
    return bytes;
}

std::optional<Session> Session::import_idle(std::string_view bytes, Counters &counters) {
    ExportedSession given;
    if (!routing::decode_message(bytes, given))
        return std::nullopt;
    const routing::Request &request = given.request;
    Session session({.parameters = std::string(given.startup_parameters), .user = std::string(given.credentials.user)},
                    {.has_key = given.has_key,
                     .keep_passwords = request.keeps_passwords,
                     .read_only = request.read_only,
                     .splits = request.splitting != routing::Splitting::none,
                     .client_address = std::string(request.client_address),
                     .client_port = request.client_port,
                     .client_uses_tls = request.client_uses_tls,
                     .reports_seen = request.reports_seen,
                     .cancel_tail = std::string(given.cancel_tail),
                     .client_facts = std::string(request.client_facts),
                     .pooled_key = request.pooled ? request.cancel_key : 0},
                    counters);
    session.authentication_->finish_with(given.credentials);
    session.logged_in_ = true;
    session.parameters_ = given.startup_parameters;
    session.cancel_key_ = request.cancel_key;
    session.previous_ = request.connection;
    session.cluster_ = given.cluster;
    session.required_ = given.required;
    Conversation &conversation = session.conversation_;
    conversation.position = given.position;
    conversation.mobility = given.mobility;
    conversation.parameters = given.parameter_statuses;
    conversation.state.take_report(given.settings);
    conversation.state.custom_settings = given.custom_settings;
    for (ExportedStatement each; routing::decode(given.statements, each);)
        conversation.state.statements.add(
            each.name, {std::string(each.message), std::string(each.description), 0, each.needs_contract});
    for (routing::SequenceValue each; routing::decode(given.sequences, each);)
        conversation.state.take_sequence(each);
    if (session.is_pooled())
        session.compute_sharing_key();
    return session;
}

} // namespace pg_ha::router
