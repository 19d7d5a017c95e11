// SPDX-License-Identifier: PostgreSQL
//
// One connection of a simulated application to the router, as a PostgreSQL driver keeps it. It checks each answer
// against what this session has done: its own setting, its own statements, and commits that it must see.
#pragma once

#include "database.hpp"
#include "router/io/listener.hpp"

namespace pg_ha::router::sim {

// What all applications have been told. The last check compares it with the WAL.
struct Ledger {
    std::size_t rows = 0;
    std::size_t connections = 0;
    std::set<std::string> acknowledged;
    std::set<std::string> failed;
    std::uint64_t newest_acknowledged = 0; // a position
};

// The surroundings of an application.
struct Site {
    Network &network;
    Database &database;
    Ledger ledger;
    std::function<void(std::shared_ptr<Stream>, Port)> accept;

    // A read on this port must see each commit that was acknowledged before it began.
    std::set<Port> consistent_ports;
};

struct Login {
    std::string role;
    std::string options;
    Port port;
};

class Driver {
public:
    // `failure` is empty, a SQLSTATE, or "closed". It must not destroy the driver at once.
    using Done = std::function<void(const std::string &failure)>;

    Driver(Site &site, Login login, bool has_wrong_password, Done done);

    // Each of these calls the handler once. `count` copies of a WRITE go out as a pipeline. PING is an empty
    // query.
    void run(const std::string &verb, const std::string &argument, std::size_t count = 1);

    // Sends Parse, Describe and Flush, as asyncpg does. The next run() of that verb ends the request.
    void prepare_without_sync(const std::string &verb);

    // The handler is called only after the router has closed the connection of the cancel request.
    void cancel();

    // The handler is not called again.
    void disconnect(bool sends_terminate);

    [[nodiscard]] bool is_open() const { return wire_ != nullptr; }
    [[nodiscard]] bool is_logged_in() const { return is_open() && !cancel_key_.empty(); }
    [[nodiscard]] bool in_transaction() const { return status_ != 'I'; }
    [[nodiscard]] const Login &login() const { return login_; }

    // The version of its role's secret, if that has not changed during the login.
    [[nodiscard]] std::optional<std::size_t> secret_version() const { return secret_version_; }

    // After a WRITE, which the application has sent under the session-level lock of its other connection.
    void check_lock_of(const Driver &holder) const;

    // A backend that can serve this session has outlived a change of its role, so the session must continue.
    bool must_continue = false;

private:
    struct Request {
        std::string text{}; // empty: the login, or a request without Sync
        std::string argument{};
        std::uint64_t must_see = 0;
        std::string failure{};
        std::string tag{};
        bool has_row = false;
        bool follows_lost_guard = false;
    };

    std::shared_ptr<Wire> connect(const std::string &name);
    std::string messages_for(Request &request, const std::string &verb);
    std::string parse(const std::string &name, const std::string &text);
    void take_message(const Piece &piece);
    void check_row(Request &request, std::string_view row);
    void check_guard(const Request &request, char status);
    void end_request(char status);
    void note_rows(bool are_committed);
    void note_rows_if_known();
    void closed();
    void finish();

    Site &site_;
    Network &network_;
    Login login_;
    Done done_;
    std::string name_ = std::to_string(++site_.ledger.connections);
    std::string password_;
    std::optional<std::size_t> secret_version_;
    bool may_be_admitted_;
    std::shared_ptr<Wire> wire_;
    std::shared_ptr<Wire> cancel_wire_;
    Framer frames_;
    std::string cancel_key_;
    Time logged_in_at_;
    Time locked_at_; // of the last session-level lock
    bool has_cancelled_ = false;

    std::deque<Request> requests_;
    std::string failure_;
    char status_ = 'I';
    std::vector<std::string> uncommitted_;
    std::uint64_t seen_ = 0;
    std::string setting_;
    std::string guard_; // the lock that the client believes its transaction to hold
    std::map<std::string, std::string> statements_;
    std::optional<std::string> unfinished_; // the name of the statement whose request lacks its Sync
};

} // namespace pg_ha::router::sim
