// SPDX-License-Identifier: PostgreSQL
#include "client_login.hpp"

namespace pg_ha::router {

void ClientLogin::take_from_client(const Piece &piece) {
    Output output;
    if (const std::optional<Error> error = core_.identity().authentication().from_client(piece, output)) {
        withdraw_admission();
        return core_.end(error);
    }
    core_.conversation().to_client() += output.to_client;
    if (core_.main().is_open())
        core_.main().to_server += output.to_server;
    continue_repetition();
}

void ClientLogin::admit(std::string_view messages, LoginResult result) {
    core_.conversation().to_client().reserve(core_.conversation().to_client().size() + messages.size() +
                                             2 * routing::cancel_tail_bytes);
    std::string parameters;
    parameters.reserve(messages.size());
    for_each_message(messages, [&](const Piece &piece) {
        if (std::string_view given = piece.body();
            piece.type == 'K' && (core_.identity().is_pooled() || routing::decode(given, result.cancel_key))) {
            std::string key;
            routing::encode(key, result.cancel_key);
            return put_message(core_.conversation().to_client(), 'K', key + core_.options().cancel_tail);
        }
        core_.conversation().to_client() += piece.bytes;
        if (piece.type == 'S')
            parameters += piece.bytes;
    });
    put_message(core_.conversation().to_client(), 'Z', "I");
    core_.conversation().note_first_parameters(std::move(parameters));
    core_.finish_login(std::move(result));
}

// ---- through a new backend ----

void ClientLogin::backend_logged_in() {
    Backend &backend = core_.main();
    const Conversation &conversation = core_.conversation();
    const routing::Admitted &admitted = backend.reports().admitted;
    if (core_.options().is_for_console && !admitted.may_monitor)
        return core_.end(Error{"42501", "permission denied for the console of pg_ha_router", "",
                               "Grant the role pg_monitor to this user."});
    is_superuser_ = admitted.is_superuser;
    LoginResult result{backend.cluster(), core_.identity().cancel_key()};
    if (core_.identity().is_pooled()) {
        result.sharing_key = core_.identity().compute_sharing_key(result.cluster, conversation.state());
        auto verifier = admitted.is_repeatable ? core_.identity().authentication().verifier() : nullptr;
        if (verifier && core_.reason_to_keep() == nullptr)
            new_admission_ = std::make_shared<Admission>(
                Admission{admitted.fingerprint, std::move(verifier), result.cluster, backend.announcements,
                          conversation.state(), conversation.mobility(), result.sharing_key});
    }
    admit(std::exchange(backend.announcements, {}), std::move(result));
    backend.note_answered(conversation.state());
    core_.enter(State::forwarding);
    if (core_.options().is_for_console)
        core_.end(std::nullopt);
}

// The client gets the server's own error.
void ClientLogin::backend_refused(const Piece &piece) {
    const Error error = core_.main().error();
    if (piece.type != 'E' || !piece.whole())
        return core_.end(error);
    core_.conversation().to_client() += core_.main().announcements;
    core_.conversation().to_client() += piece.bytes;
    core_.end(std::nullopt);
    core_.note_refusal(error);
}

void ClientLogin::backend_lost() {
    withdraw_admission();
    if (!core_.identity().authentication().can_repeat())
        core_.end(Error{"57P03", "the server became unavailable during the login", "", "Connect again."});
}

// ---- without a new backend ----

bool ClientLogin::may_repeat() const {
    return core_.is(State::logging_in) && !has_timed_out_ && !core_.identity().authentication().has_asked_client();
}

void ClientLogin::repeat(std::shared_ptr<Admission> admission, Channel client_channel) {
    repeated_ = std::make_unique<Repetition>(Repetition{std::move(admission), std::move(client_channel)});
}

void ClientLogin::withdraw_admission() {
    if (repeated_)
        repeated_->admission->is_withdrawn = true;
    repeated_.reset();
}

// The first confirmation asks the client for its proof.
void ClientLogin::backend_confirmed(const routing::Admitted &now) {
    if (!repeated_ || !now.is_repeatable || now.fingerprint != repeated_->admission->fingerprint)
        return withdraw_admission();
    Output output;
    if (!repeated_->has_begun)
        core_.identity().authentication().begin_check(repeated_->admission->verifier, repeated_->client_channel,
                                                      output);
    core_.conversation().to_client() += output.to_client;
    repeated_->has_begun = repeated_->is_confirmed = true;
    continue_repetition();
}

void ClientLogin::time_out_repetition() {
    has_timed_out_ = true;
    if (waits_for_proof())
        repeated_->is_confirmed = false;
    else if (!core_.main().is_open())
        repeated_.reset();
}

void ClientLogin::continue_repetition() {
    if (!repeated_ || !repeated_->has_begun || waits_for_proof())
        return;
    // Only a server can judge another password.
    if (!core_.identity().authentication().succeeded() && !is_injected(InjectedBug::password_not_checked))
        return repeated_.reset();
    if (!repeated_->is_confirmed)
        return;
    const std::unique_ptr<Repetition> login = std::move(repeated_);
    const Admission &admission = *login->admission;
    core_.conversation().begin_with(admission.state, admission.mobility);
    std::string messages = admission.messages;
    if (const std::optional<std::string_view> name = core_.identity().plain_application_name()) {
        std::string status;
        put_message(status, 'S', zero_terminated("application_name") + zero_terminated(*name));
        replace_parameter(messages, {'S', true, true, status});
    }
    admit(messages, {admission.cluster, core_.identity().cancel_key(), admission.sharing_key, true});
}

} // namespace pg_ha::router
