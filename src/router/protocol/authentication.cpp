// SPDX-License-Identifier: PostgreSQL
#include "authentication.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

enum AuthenticationCode : std::uint32_t {
    auth_ok = 0,
    auth_password = 3,
    auth_md5 = 5,
    auth_sasl = 10,
    auth_sasl_continue = 11,
    auth_sasl_final = 12,
};

constexpr std::string_view scram_mechanism = "SCRAM-SHA-256";
constexpr std::string_view bound_scram_mechanism = "SCRAM-SHA-256-PLUS";

Error unexpected_request() { return {"08P01", "pg_ha_router received an invalid authentication request"}; }

Error unsupported_method() {
    return {"28000", "this authentication method cannot be used through pg_ha_router", "",
            "Connect to the server directly, or use scram-sha-256 for this client in pg_hba.conf."};
}

Error password_not_kept() {
    return {"28000", "pg_ha_router cannot log in again, because the server asks for a password that it has not kept",
            "", "Use scram-sha-256 on all members, or start the router with --keep-passwords."};
}

} // namespace

void Authentication::begin_attempt(const Channel &channel) {
    relaying_ = relays();
    succeeded_ = false;
    verifier_.reset();
    scram_ = Scram::unused;
    deferred_request_.clear();
    derivation_.reset();
    if (!offered_secret_)
        exchange_ = {};
    nonce_ = channel.nonce;
    certificate_hash_ = channel.certificate_hash;
}

bool Authentication::can_repeat() const { return !relaying_ || !client_was_asked_ || keys_ || password_; }

std::optional<Error> Authentication::from_server(std::string_view request, Output &out) {
    std::string_view data = request;
    std::uint32_t code = 0;
    if (!routing::decode(data, code) || succeeded_)
        return unexpected_request();
    if (code == auth_ok) {
        // A server that breaks off SCRAM has not shown that it knows the password.
        succeeded_ = (scram_ == Scram::unused || scram_ == Scram::verified) && deferred_request_.empty();
        return succeeded_ ? std::nullopt : std::optional(unexpected_request());
    }
    if (code != auth_password && code != auth_md5 && (code < auth_sasl || code > auth_sasl_final))
        return unsupported_method();
    if (relaying_) {
        ask_client(code, data, out);
        return std::nullopt;
    }
    if (password_ || keys_)
        return answer(code, data, out);
    if (finished_ || may_relay_)
        return password_not_kept();
    deferred_request_ = request;
    if (!client_was_asked_)
        ask_client(auth_password, "", out);
    return std::nullopt;
}

void Authentication::ask_client(std::uint32_t code, std::string_view data, Output &out) {
    if (code == auth_sasl_continue)
        exchange_.server_first = data;
    std::string body;
    routing::encode(body, code);
    put_message(out.to_client, 'R', body.append(data));
    last_code_ = code;
    client_was_asked_ = true;
    awaits_client_ = code != auth_sasl_final;
}

std::optional<Error> Authentication::serve_scram(std::string_view secret, std::string_view response, Output &out) {
    record_response(response);
    if (last_code_ == auth_sasl) {
        ask_client(auth_sasl_continue, challenge_for(secret, exchange_.client_first, nonce_), out);
        return std::nullopt;
    }
    const std::optional<ScramKeys> keys = keys_from_exchange(exchange_, secret.substr(secret.rfind('$') + 1));
    if (!keys)
        return Error{"28P01", "password authentication failed for user \"" + user_ + "\"",
                     offered_secret_ ? "The client has sent a SCRAM secret as its password." : ""};
    ask_client(auth_sasl_final, server_final(exchange_, keys_.emplace(*keys)), out);
    offered_secret_.reset();
    return std::nullopt;
}

void Authentication::record_response(std::string_view body) {
    if (last_code_ == auth_password) {
        password_.emplace(take_string(body));
    } else if (last_code_ == auth_sasl_continue) {
        exchange_.client_final = body;
    } else if (last_code_ == auth_sasl) {
        take_string(body); // the mechanism
        std::string_view first;
        routing::decode(body, first);
        for (int header_field = 0; header_field < 2; header_field++)
            first.remove_prefix(first.find(',') + 1);
        exchange_.client_first = first;
    }
}

std::optional<Error> Authentication::from_client(const Piece &piece, Output &out) {
    if (!std::exchange(awaits_client_, false) || piece.type != 'p' || !piece.whole())
        return Error{"08P01", "expected a password response of at most 64 kB"};
    if (relaying_) {
        record_response(piece.body());
        out.to_server += piece.bytes;
        return std::nullopt;
    }
    std::string_view body = piece.body();
    if (verifier_ && may_relay_)
        return check_scram(*verifier_, body, out);
    if (offered_secret_) {
        if (std::optional<Error> error = serve_scram(offered_secret_->text(), body, out))
            return error;
    } else if (const std::string_view password = take_string(body); is_scram_secret(password)) {
        offered_secret_.emplace(password);
        ask_client(auth_sasl, zero_terminated(scram_mechanism) + '\0', out);
    } else {
        password_.emplace(password);
        if (verifier_)
            check_password(*verifier_, password);
    }
    const std::string request = std::exchange(deferred_request_, "");
    return request.empty() ? std::nullopt : from_server(request, out);
}

std::optional<Error> Authentication::answer(std::uint32_t code, std::string_view data, Output &out) {
    if (code == auth_sasl && scram_ == Scram::unused)
        return begin_scram(data, out);
    if (code == auth_sasl_continue && scram_ == Scram::begun)
        return continue_scram(data, out);
    if (code == auth_sasl_final && scram_ == Scram::answered && keys_ && server_is_genuine(exchange_, *keys_, data)) {
        scram_ = Scram::verified;
        return std::nullopt;
    }
    if (code >= auth_sasl || scram_ != Scram::unused)
        return unexpected_request();
    if (!password_)
        return password_not_kept();
    const Secret response(code == auth_md5 ? md5_response(password_->text(), user_, data) : password_->text());
    put_message(out.to_server, 'p', {response.text().data(), response.text().size() + 1});
    return std::nullopt;
}

std::optional<Error> Authentication::begin_scram(std::string_view mechanisms, Output &out) {
    bool offers_plain = false;
    bool offers_binding = false;
    while (!mechanisms.empty()) {
        const std::string_view name = take_string(mechanisms);
        offers_plain = offers_plain || name == scram_mechanism;
        offers_binding = offers_binding || name == bound_scram_mechanism;
    }
    const bool binds = offers_binding && !certificate_hash_.empty();
    if (!binds && !offers_plain)
        return unsupported_method();
    // With "y" the server notices if its offer was removed on the way. The router key has already ruled that out, and
    // the server makes no offer for a client without TLS.
    const std::string header = binds                                       ? "p=tls-server-end-point,,"
                               : !certificate_hash_.empty() && !may_relay_ ? "y,,"
                                                                           : "n,,";
    binding_ = binds ? header + certificate_hash_ : header;
    exchange_.client_first = "n=,r=" + nonce_;
    std::string body = zero_terminated(binds ? bound_scram_mechanism : scram_mechanism);
    routing::encode(body, std::string_view(header + exchange_.client_first));
    put_message(out.to_server, 'p', body);
    scram_ = Scram::begun;
    return std::nullopt;
}

std::optional<Error> Authentication::continue_scram(std::string_view server_first, Output &out) {
    exchange_.server_first = server_first;
    if (!password_)
        return prove_keys(out);
    scram_ = Scram::deriving;
    derivation_ = std::make_shared<Derivation>(Derivation{*password_, exchange_.server_first});
    return std::nullopt;
}

std::optional<Error> Authentication::keys_derived(Output &out) {
    keys_.reset();
    if (const std::shared_ptr<Derivation> done = std::exchange(derivation_, nullptr); done->keys)
        keys_.emplace(*done->keys);
    return prove_keys(out);
}

std::optional<Error> Authentication::prove_keys(Output &out) {
    if (!keys_ || !answer_challenge(exchange_, *keys_, binding_))
        return unexpected_request();
    put_message(out.to_server, 'p', exchange_.client_final);
    scram_ = Scram::answered;
    return std::nullopt;
}

void Authentication::take_secret(std::string_view keys) {
    if (const std::optional<ScramKeys> recovered = relaying_ ? keys_from_exchange(exchange_, keys) : std::nullopt)
        keys_.emplace(*recovered);
}

void Authentication::finish(bool keep_password) {
    finished_ = client_was_asked_ = true;
    if (!keep_password || keys_)
        password_.reset();
    verifier_.reset();
    exchange_ = {};
}

Credentials Authentication::credentials() const {
    return {user_, password_ ? password_->text() : "", keys_ ? keys_->client_key.text() : "",
            keys_ ? keys_->server_key.text() : ""};
}

void Authentication::finish_with(const Credentials &credentials) {
    if (!credentials.password.empty())
        password_.emplace(credentials.password);
    if (!credentials.client_key.empty())
        keys_.emplace(ScramKeys{Secret(credentials.client_key), Secret(credentials.server_key)});
    finish(true);
}

// ---- repeated logins in a pool ----

std::shared_ptr<const Verifier> Authentication::verifier() const {
    if (!client_was_asked_)
        return std::make_shared<Verifier>();
    if (!keys_ || exchange_.server_first.empty() || !(may_relay_ || password_))
        return nullptr;
    return std::make_shared<Verifier>(
        Verifier{keys_, secret_of(*keys_, exchange_.server_first),
                 password_ ? digest_of({keys_->client_key.text(), password_->text()}) : Digest()});
}

void Authentication::begin_check(const std::shared_ptr<const Verifier> &verifier, const Channel &channel, Output &out) {
    begin_attempt(channel);
    relaying_ = false;
    verifier_ = verifier;
    const std::string bound = certificate_hash_.empty() ? "" : zero_terminated(bound_scram_mechanism);
    if (!verifier->keys)
        succeeded_ = true;
    else if (may_relay_)
        ask_client(auth_sasl, bound + zero_terminated(scram_mechanism) + '\0', out);
    else
        ask_client(auth_password, "", out);
}

// With "y", the client says that it could bind the channel, but has seen no such offer.
std::optional<Error> Authentication::check_scram(const Verifier &verifier, std::string_view response, Output &out) {
    if (last_code_ == auth_sasl) {
        std::string_view rest = response;
        const std::string_view mechanism = take_string(rest);
        std::string_view first;
        routing::decode(rest, first);
        const bool binds = mechanism == bound_scram_mechanism && !certificate_hash_.empty();
        binding_ = binds                                                 ? "p=tls-server-end-point,,"
                   : certificate_hash_.empty() && first.starts_with('y') ? "y,,"
                                                                         : "n,,";
        if ((!binds && mechanism != scram_mechanism) || !first.starts_with(binding_ + "n="))
            return Error{"08P01", "malformed SCRAM message, or a wrong choice of channel binding"};
        binding_ += binds ? certificate_hash_ : "";
        return serve_scram(verifier.secret, response, out);
    }
    exchange_.client_final = response;
    if (!answers_challenge(exchange_, binding_))
        return Error{"28000", "SCRAM channel binding check failed"};
    std::optional<Error> error = serve_scram(verifier.secret, response, out);
    succeeded_ = !error;
    return error;
}

void Authentication::check_password(const Verifier &verifier, std::string_view password) {
    if (!verifier.keys || digest_of({verifier.keys->client_key.text(), password}) != verifier.password)
        return;
    keys_.emplace(*verifier.keys);
    succeeded_ = true;
}

} // namespace pg_ha::router
