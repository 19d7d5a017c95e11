// SPDX-License-Identifier: PostgreSQL
//
// A client's login to a pool without a new backend. It follows a login that a server has accepted, and needs a
// backend's confirmation that the rules are still the same, and the client's proof of the same password.
#pragma once

#include "router/pool/session_state.hpp"
#include "router/protocol/authentication.hpp"

namespace pg_ha::router {

// A login that a server has accepted, and all that its client was told.
struct Admission {
    std::uint64_t fingerprint = 0;
    std::shared_ptr<const Verifier> verifier{};
    std::string cluster{};
    std::string messages{};
    SessionState state{};
    routing::Mobility mobility{};
    Digest sharing_key{};

    // The server's answer has differed, or a client's password. The next login goes to the server, and into its log.
    bool is_withdrawn = false;
};

class RepeatedLogin {
public:
    enum class Progress {
        needs_confirmation,
        needs_proof,
        accepted,
        needs_server, // only a server can judge this login
    };

    RepeatedLogin(std::shared_ptr<Admission> admission, Channel client_channel, Authentication &authentication)
        : admission_(std::move(admission)), client_channel_(std::move(client_channel)),
          authentication_(authentication) {}

    // Takes a backend's answer to CheckLogin. The first confirmation asks the client for its proof.
    void take_confirmation(const routing::Admitted &now, std::string &to_client);

    // A client that is slow with its proof needs a new confirmation.
    void expire_confirmation() { is_confirmed_ = false; }

    void withdraw();

    [[nodiscard]] Progress progress() const;
    [[nodiscard]] const Admission &admission() const { return *admission_; }

private:
    std::shared_ptr<Admission> admission_;
    Channel client_channel_;
    Authentication &authentication_;
    bool has_begun_ = false;
    bool is_confirmed_ = false;
    bool is_withdrawn_ = false;
};

} // namespace pg_ha::router
