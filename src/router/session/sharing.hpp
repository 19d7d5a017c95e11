// SPDX-License-Identifier: PostgreSQL
//
// What a session in a pool has beyond an ordinary one. session_pool.cpp has the rules.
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

// A login that follows an Admission. It needs the server's confirmation, and then the client's proof.
struct RepeatedLogin {
    std::shared_ptr<Admission> admission;
    Channel client_channel;
    bool is_confirmed = false;
};

struct Sharing {
    Digest key{};
    std::optional<std::string> application_name;
    std::unique_ptr<RepeatedLogin> repeated_login;
    std::shared_ptr<Admission> new_admission;
    bool login_is_unlogged = false;

    // The session resumes on its next backend if that server has another start, or if it has lost a backend.
    std::uint64_t server_start = 0;
    bool has_lost_backend = false;

    // While the session has no backend that would report it.
    bool uses_unlogged_tables = false;

    bool main_is_borrowed = false;
    bool needs_new_backend = false;
    bool pool_has_backends = false;
    int refused_logins = 0;
};

} // namespace pg_ha::router
