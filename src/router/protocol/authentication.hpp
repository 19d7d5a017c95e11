// SPDX-License-Identifier: PostgreSQL
//
// The authentication of one session at each server that it visits. The router decides that a login is valid only in a
// pool, and only if the client proves the very credentials that the server has accepted before.
//
// A router with a key relays the client's first exchange. A router without a key serves only its own host, and asks the
// client for the password. Either then repeats the login with the SCRAM keys, and forgets the password.
//
// PgBouncer may know only the role's SCRAM secret and its client's key, and sends the secret as the password. The
// router then runs the server's side of SCRAM with it, which reveals that key.
#pragma once

#include "digest.hpp"
#include "scram.hpp"
#include "startup.hpp"

#include <memory>

namespace pg_ha::router {

struct Output {
    std::string to_client;
    std::string to_server;
};

// What repeats a finished login. An empty text is absent.
struct Credentials {
    std::string_view user{};
    std::string_view password{};
    std::string_view client_key{};
    std::string_view server_key{};
    static auto fields(auto &self) { return std::tie(self.user, self.password, self.client_key, self.server_key); }
};

// Recognizes the credentials of a login that a server has accepted. It is empty for trust.
struct Verifier {
    std::optional<ScramKeys> keys{};
    std::string secret{};
    Digest password{}; // for a router without a key
};

class Authentication {
public:
    Authentication(std::string user, bool may_relay) : user_(std::move(user)), may_relay_(may_relay) {}

    void begin_attempt(const Channel &channel);
    bool relays() const { return may_relay_ && !client_was_asked_; } // valid at the start of an attempt

    // Each returns an error if the login cannot go on.
    std::optional<Error> from_server(std::string_view request, Output &out);
    std::optional<Error> from_client(const Piece &piece, Output &out);
    void take_secret(std::string_view keys);

    // Not null while the login waits for SCRAM keys. The caller computes them, and then calls keys_derived().
    const std::shared_ptr<Derivation> &derivation() const { return derivation_; }
    std::optional<Error> keys_derived(Output &out);

    bool succeeded() const { return succeeded_; }
    bool awaits_client() const { return awaits_client_; }
    bool can_repeat() const; // on another server, without the client

    // The client has been told that it is logged in, and cannot be asked again.
    void finish(bool keep_password);

    // After a login with SCRAM or trust, and before finish(). Returns null if the router could not recognize it.
    std::shared_ptr<const Verifier> verifier() const;

    // Asks the client as the server did. `channel` describes the client's connection. Once awaits_client() is false,
    // either succeeded() is true, or only a server can judge the client's password.
    void begin_check(const std::shared_ptr<const Verifier> &verifier, const Channel &channel, Output &out);
    bool has_asked_client() const { return client_was_asked_; }

    // For a session that goes to another router.
    Credentials credentials() const;
    void finish_with(const Credentials &credentials);

private:
    std::optional<Error> answer(std::uint32_t code, std::string_view data, Output &out);
    std::optional<Error> begin_scram(std::string_view mechanisms, Output &out);
    std::optional<Error> continue_scram(std::string_view server_first, Output &out);
    std::optional<Error> prove_keys(Output &out);
    std::optional<Error> serve_scram(std::string_view secret, std::string_view response, Output &out);
    std::optional<Error> check_scram(const Verifier &verifier, std::string_view response, Output &out);
    void check_password(const Verifier &verifier, std::string_view password);
    void ask_client(std::uint32_t code, std::string_view data, Output &out);
    void record_response(std::string_view body);

    std::string user_;
    bool may_relay_;
    bool client_was_asked_ = false;
    bool awaits_client_ = false;
    bool finished_ = false;
    std::optional<Secret> password_;
    std::optional<ScramKeys> keys_;
    std::optional<Secret> offered_secret_;
    std::shared_ptr<const Verifier> verifier_;

    // Of the current attempt.
    enum class Scram { unused, begun, deriving, answered, verified };
    bool relaying_ = false;
    bool succeeded_ = false;
    Scram scram_ = Scram::unused;
    std::uint32_t last_code_ = 0;
    std::string deferred_request_; // until the client has sent its password
    std::string nonce_;
    std::string certificate_hash_;
    std::string binding_;
    ScramExchange exchange_;
    std::shared_ptr<Derivation> derivation_;
};

} // namespace pg_ha::router
