// SPDX-License-Identifier: PostgreSQL
#include "export.hpp"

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

std::optional<std::string> export_session(const SessionCore &core) {
    const Conversation &conversation = core.conversation();
    const Identity &identity = core.identity();
    if (core.has_ended() || (identity.is_pooled() && (core.main().is_open() || core.second().is_open())) ||
        !core.can_move() || !core.is_between_transactions() || !core.may_interpose() || conversation.has_output() ||
        !conversation.client_frames().is_between_messages() || conversation.client_is_inside_message())
        return std::nullopt;
    const SessionState &state = conversation.state();
    std::string statements;
    const auto add = [&statements](std::string_view name, const Statement &each) {
        routing::encode(statements, ExportedStatement{name, each.message(), each.description(), each.needs_contract});
    };
    add("", state.statements.unnamed());
    for (const auto &[name, statement] : state.statements.named())
        add(name, statement);
    const routing::ConnectionId &last = core.main().is_logged_in() ? core.main().id() : core.previous_backend();
    const SessionOptions &options = core.options();
    std::string bytes;
    routing::encode_message(bytes, ExportedSession{identity.request_for(last, true, false), options.has_key,
                                                   identity.authentication().credentials(), identity.parameters(),
                                                   options.cancel_tail, identity.cluster(), conversation.position(),
                                                   options.splits ? core.position() : core.required(),
                                                   conversation.mobility(), conversation.parameters(), state.settings,
                                                   state.custom_settings, statements, state.encoded_sequences()});
    return bytes;
}

std::unique_ptr<Session> import_session(std::string_view bytes, Counters &counters) {
    ExportedSession given;
    if (!routing::decode_message(bytes, given))
        return nullptr;
    const routing::Request &request = given.request;
    auto session = std::make_unique<Session>(
        StartupPacket{.parameters = std::string(given.startup_parameters), .user = std::string(given.credentials.user)},
        SessionOptions{.has_key = given.has_key,
                       .keep_passwords = request.keeps_passwords,
                       .read_only = request.read_only,
                       .splits = request.splitting != routing::Splitting::none,
                       .client_address = std::string(given.has_key ? request.client_address : request.client_host),
                       .client_port = request.client_port,
                       .client_uses_tls = request.client_uses_tls,
                       .reports_seen = request.reports_seen,
                       .cancel_tail = std::string(given.cancel_tail),
                       .client_facts = std::string(request.client_facts),
                       .pooled_key = request.pooled ? request.cancel_key : 0},
        counters);
    SessionState state;
    state.take_report(given.settings);
    state.custom_settings = given.custom_settings;
    for (ExportedStatement each; routing::decode(given.statements, each);) {
        Statement statement(std::string(each.message), std::string(each.description));
        statement.needs_contract = each.needs_contract;
        state.statements.add(each.name, std::move(statement));
    }
    for (routing::SequenceValue each; routing::decode(given.sequences, each);)
        state.take_sequence(each);
    const std::string cluster(given.cluster);
    SessionCore &core = session->core_;
    core.identity().authentication().finish_with(given.credentials);
    core.finish_login({cluster, request.cancel_key, core.identity().compute_sharing_key(cluster, state)});
    core.inherit_backend(request.connection);
    core.require(given.required);
    core.conversation().begin_with(std::move(state), given.mobility);
    core.conversation().note_reached(given.position);
    core.conversation().note_first_parameters(std::string(given.parameter_statuses));
    return session;
}

} // namespace pg_ha::router
