// SPDX-License-Identifier: PostgreSQL
//
// One connection to a server: its login, what it has reported, and how much of a session's state it has. It is a pure
// state machine, and knows no client. attach() serves every case in which a session changes its backend.
//
// The router's own exchanges with the server end here. No client may see their answers.
#pragma once

#include "held_statements.hpp"
#include "plan_lookups.hpp"
#include "router/protocol/authentication.hpp"
#include "session_state.hpp"

#include <memory>

namespace pg_ha::router {

class Backend {
public:
    struct Login {
        Channel channel;

        // A client's first login shares it, because the client takes part.
        std::shared_ptr<Authentication> authentication;

        // A whole Resume message, or nothing, and the settings in it.
        std::string resume{};
        std::string settings{};
    };

    // What a piece from the server means to the caller.
    enum class Event {
        none,
        answer,       // it is for the attached session
        login_report, // it is a report during the login, or the Outcome of an attach
        logged_in,
        ready,       // the router's own exchange has ended
        failed,      // the login or such an exchange has failed with error(), and the caller must close the backend
        unavailable, // it is a routing::Unavailable
        cancelled,   // it is a routing::Cancelled
        plan_reused, // it is a routing::LookupResult with a hit
    };

    struct AttachOptions {
        // False if the next request replaces the unnamed statement.
        bool needs_unnamed = true;

        // Opens the transaction block that stands for a lost one.
        bool begins_block = false;

        // Opens the block of a transaction that the session's ticket has carried.
        bool continues_block = false;

        // See routing::Attach.
        routing::Pin pin = routing::Pin::none;
        std::int64_t start_time = 0;
        routing::ReplayPlan replay{};
        routing::Position locked_since{};
        routing::PooledClient client{};
        std::string_view resume{};

        // The client's request may follow at once. It does not run if the attach fails.
        bool pipelines = false;
    };

    // What the server has reported on this connection.
    struct Reports {
        routing::Position reached{};
        routing::Seen seen{};
        routing::Mobility mobility{};
        routing::Admitted admitted{};
        bool external_effects = false;
        bool announced_end = false;
        bool waits_for_session_lock = false;

        // The backend may have state or commits that the router does not know of.
        bool has_unreadable = false;
    };

    // A closed one.
    Backend() = default;
    Backend(std::string_view parameters, const routing::Request &request, Login login);

    std::string to_server;
    Framer frames;

    // Whole messages that a client may need although it has not asked: those of the login, ParameterStatus, and
    // notifications. The caller empties it after the events logged_in and ready.
    std::string announcements;

    // `to_client` gets the authentication requests of a first login.
    Event receive(const Piece &piece, std::string &to_client);

    // See Authentication.
    [[nodiscard]] std::shared_ptr<Derivation> derivation() const {
        return stage_ == Stage::login ? login_->authentication->derivation() : nullptr;
    }
    Event keys_derived();

    // Sends what the backend lacks of the state. Returns true if the caller must wait for the event `ready`.
    bool attach(const SessionState &state, const AttachOptions &options);

    // Sends messages of the attached session, of which the last may be incomplete.
    void send(std::string_view messages);

    // The backend has answered the session, so it has made the state's latest changes itself.
    void note_answered(const SessionState &state);

    // Returns the statements without a contract that attach() could not prepare.
    StatementNames take_refused_statements();

    // Sends a Sync, which changes nothing. Its answer updates reports().
    void probe();

    // In a pool. The answer updates reports().admitted.
    void check_login();

    // Discards the answer to the running request, which may change these statements.
    void discard_answer(const StatementNames &changed);

    // Rolls the open transaction back, as soon as the backend is ready.
    void roll_back();

    // Sends the client's Terminate, after requests that are yet to be answered.
    void pass_terminate();

    // The first sends Terminate. After either, the caller must send to_server and close the connection.
    void log_out();
    void close();

    // The server's WAL is flushed up to here, and the backend has no request.
    void note_flushed(std::uint32_t timeline, std::uint64_t lsn);

    [[nodiscard]] bool is_open() const { return stage_ != Stage::closed; }
    [[nodiscard]] bool is_welcomed() const { return stage_ > Stage::greeting; }
    [[nodiscard]] bool is_logged_in() const { return stage_ == Stage::logged_in; }
    [[nodiscard]] bool is_ready() const { return is_logged_in() && steps_.empty(); }
    [[nodiscard]] bool is_pooled() const { return is_pooled_; }
    [[nodiscard]] bool has(routing::Capabilities capability) const { return (capabilities_ & capability) != 0; }
    [[nodiscard]] bool in_transaction() const { return in_transaction_; }
    [[nodiscard]] bool has_settings_of(const SessionState &state) const { return applied_.settings == state.settings; }
    [[nodiscard]] bool is_resuming() const { return awaits_outcome_; }
    [[nodiscard]] bool was_attached_to(std::uint64_t client) const { return !is_pooled() || applied_.client == client; }

    // True if another client could use it now, as far as the server's side is concerned.
    [[nodiscard]] bool can_be_shared() const;

    // In a pool: the last ParameterStatus of each name.
    [[nodiscard]] const std::string &parameters() const { return parameters_; }

    [[nodiscard]] routing::Pin listed_pin() const { return applied_.pin; }
    [[nodiscard]] const routing::ConnectionId &id() const { return id_; }
    [[nodiscard]] const std::string &answer_key() const { return answer_key_; }
    [[nodiscard]] const std::string &cluster() const { return cluster_; }
    [[nodiscard]] const Reports &reports() const { return reports_; }
    [[nodiscard]] const Error &error() const { return *error_; }
    [[nodiscard]] bool has_failed() const { return error_ != nullptr; }

    // The number of the first unanswered request, and a position before its commit mark.
    [[nodiscard]] std::uint64_t request_number() const;
    [[nodiscard]] const routing::Position &search_from() const { return search_from_; }

private:
    enum class Stage { closed, greeting, login, logged_in };

    // An exchange whose answer no session gets. A `closing` ends with CloseComplete, any other with ReadyForQuery.
    struct Step {
        enum class Kind { required, closing, preparation, discarded, rollback };
        Kind kind = Kind::required;
        std::string name{};
        std::string signature{};
    };

    // The part of the session's state that the backend has.
    struct Applied {
        std::uint64_t client = 0;
        std::string settings{};
        std::string custom_settings{};
        HeldStatements statements{};
        std::optional<Version> unnamed = 0;
        Version sequences = 0;
        routing::Pin pin = routing::Pin::none;
    };

    // backend.cpp
    Event fail(Error error);
    [[nodiscard]] bool reports_on_client_request() const;
    Event take_report(const Piece &piece);
    Event login_piece(const Piece &piece, std::string &to_client);
    Event step_piece(const Piece &piece);
    void note_ready(const Piece &piece);
    void send_query(std::string_view sql);

    // backend_attach.cpp
    void send_attach(const SessionState &state, const AttachOptions &options, HeldStatements::Difference &difference);
    void send_close(char kind, std::string_view name);
    void announce_attach();
    void restore_unnamed(const Statement *statement);
    void prepare_again(const std::string &name, const Statement *statement);

    Stage stage_ = Stage::closed;
    routing::ConnectionId id_;
    std::string answer_key_;
    std::string cluster_;
    std::unique_ptr<Login> login_;
    std::unique_ptr<Error> error_;
    routing::Capabilities capabilities_ = 0;
    bool is_reader_ = false;
    bool awaits_outcome_ = false;
    bool is_pooled_ = false;
    bool is_read_only_ = false;
    bool in_transaction_ = false;
    bool is_terminating_ = false;
    bool rolls_back_ = false;
    bool has_parsed_ = false; // since the last change of the client, so it may have an unnamed statement
    std::uint64_t ready_count_ = 0;
    routing::Position search_from_;
    Reports reports_;
    Applied applied_;
    PlanLookups lookups_;
    std::string parameters_;
    std::vector<Step> steps_;
    StatementNames refused_statements_;
};

} // namespace pg_ha::router
