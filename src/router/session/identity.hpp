// SPDX-License-Identifier: PostgreSQL
//
// Who a session's client is, as each of the session's backends must learn it.
#pragma once

#include "router/pool/backend.hpp"

namespace pg_ha::router {

struct SessionOptions {
    bool has_key = false;
    bool keep_passwords = false;
    bool read_only = false;
    bool splits = false; // reads go to a standby
    std::string client_address{};
    std::uint16_t client_port = 0;
    bool client_uses_tls = false;
    std::string certificate{}; // in DER, as the client saw it

    // Other sessions of this router wait for what this one has seen.
    bool reports_seen = false;

    // The end of the client's cancel key in protocol 3.2, and routing::Request::client_facts.
    std::string cancel_tail{};
    std::string client_facts{};

    // The cancel key that the router has chosen for a client of a pool. It is 0 in session mode.
    std::uint64_t pooled_key = 0;

    // The session ends after its login, and the client continues in the console.
    bool is_for_console = false;
};

// What the client's first login has fixed.
struct LoginResult {
    std::string cluster{};
    std::uint64_t cancel_key = 0;

    // Sessions with the same key may use the same backends.
    Digest sharing_key{};

    // The router has repeated the login, so the server's log does not have it yet.
    bool is_unlogged = false;
};

class Identity {
public:
    // `parameters` are those that each backend gets.
    Identity(std::string parameters, const std::string &user, SessionOptions &&options);

    [[nodiscard]] const SessionOptions &options() const { return options_; }
    [[nodiscard]] std::string_view parameters() const { return parameters_; }
    [[nodiscard]] bool is_pooled() const { return options_.pooled_key != 0; }
    [[nodiscard]] Authentication &authentication() const { return *authentication_; }
    [[nodiscard]] const std::string &cluster() const { return result_.cluster; }
    [[nodiscard]] std::uint64_t cancel_key() const { return result_.cancel_key; }
    [[nodiscard]] const Digest &sharing_key() const { return result_.sharing_key; }

    // Returns the client's application_name, if PostgreSQL reports it unchanged.
    [[nodiscard]] std::optional<std::string_view> plain_application_name() const;

    // Sessions with the same key belong to one client: they have the same host, role and database.
    [[nodiscard]] std::string client_key() const;
    [[nodiscard]] bool has_client_key(std::string_view key) const {
        return key.starts_with(client_host()) && key == client_key();
    }

    // Logins with the same key are the same to PostgreSQL, apart from the password.
    [[nodiscard]] std::string login_key() const;

    // It covers all that a backend fixes at its login. A changed password thus separates old sessions from new ones.
    [[nodiscard]] Digest compute_sharing_key(const std::string &cluster, const SessionState &state) const;
    [[nodiscard]] Digest credentials_key() const;

    void finish_login(LoginResult result);

    // Returns a backend that logs in. `resume` is null for the client's first login, and for a reader.
    [[nodiscard]] Backend log_in(const Channel &channel, const routing::Resume *resume, bool is_reader) const;
    [[nodiscard]] routing::Request request_for(const routing::ConnectionId &id, bool resumes, bool is_reader) const;

    // Only the first call can report a login that the server has yet to log.
    routing::PooledClient pooled_client(bool uses_unlogged_tables);

private:
    [[nodiscard]] std::string_view client_host() const;

    SessionOptions options_;
    std::string parameters_;
    std::optional<std::string> application_name_;
    std::shared_ptr<Authentication> authentication_;
    LoginResult result_;
};

} // namespace pg_ha::router
