// SPDX-License-Identifier: PostgreSQL
//
// One connection to a server: its login, what it has reported, and how much of a session's state it has. It is a pure
// state machine, and knows no client. attach() serves every case in which a session changes its backend.
//
// The router's own exchanges with the server end here. No client may see their answers.
#pragma once

#include "router/protocol/authentication.hpp"
#include "session_state.hpp"

#include <list>
#include <memory>

namespace pg_ha::router {

class Backend {
public:
    struct Login {
        Channel channel;

        // A client's first login shares it, because the client takes part.
        std::shared_ptr<Authentication> authentication;

        // A whole Resume message, or nothing, and the version of the settings in it.
        std::string resume{};
        Version settings_version = 0;
    };

    // What a piece from the server means to the caller.
    enum class Event {
        none,
        answer,       // it is for the attached session
        login_report, // it is a report during the login, such as the Outcome
        logged_in,
        ready,       // the router's own exchange has ended
        failed,      // the login or such an exchange has failed with error(), and the caller must close the backend
        unavailable, // it is a routing::Unavailable
        cancelled,   // it is a routing::Cancelled
    };

    struct AttachOptions {
        // False if the next request replaces the unnamed statement.
        bool needs_unnamed = true;

        // Opens the transaction block that stands for a lost one.
        bool begins_block = false;

        // See routing::Attach.
        routing::Pin pin = routing::Pin::none;
        std::int64_t start_time = 0;
    };

    // What the server has reported on this connection.
    struct Reports {
        routing::Position reached{};
        routing::Seen seen{};
        routing::Mobility mobility{};
        bool external_effects = false;
        bool announced_end = false;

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

    // Sends what the backend lacks of the state. Returns false if that is nothing; otherwise the event `ready` follows.
    bool attach(const SessionState &state, const AttachOptions &options);

    // The backend has answered the session, so it has made the state's latest changes itself.
    void note_answered(const SessionState &state);

    // Returns the statements without a contract that attach() could not prepare.
    StatementNames take_refused_statements();

    // Sends a Sync, which changes nothing. Its answer updates reports().
    void probe();

    // Discards the answer to the running request, which may change these statements.
    void discard_answer(StatementNames changed);

    // Rolls the open transaction back, as soon as the backend is ready.
    void roll_back();

    // The first sends Terminate. After either, the caller must send to_server and close the connection.
    void log_out();
    void close();

    // The server's WAL is flushed up to here, and the backend has no request.
    void note_flushed(std::uint32_t timeline, std::uint64_t lsn);

    [[nodiscard]] bool is_open() const { return stage_ != Stage::closed; }
    [[nodiscard]] bool is_welcomed() const { return stage_ > Stage::greeting; }
    [[nodiscard]] bool is_logged_in() const { return stage_ == Stage::logged_in; }
    [[nodiscard]] bool is_ready() const { return is_logged_in() && steps_.empty(); }
    [[nodiscard]] bool takes_attach() const { return takes_attach_; }
    [[nodiscard]] bool has_settings_of(const SessionState &state) const {
        return applied_.settings == state.settings_version;
    }
    [[nodiscard]] routing::Pin listed_pin() const { return applied_.pin; }
    [[nodiscard]] const routing::ConnectionId &id() const { return id_; }
    [[nodiscard]] const std::string &answer_key() const { return answer_key_; }
    [[nodiscard]] const std::string &cluster() const { return cluster_; }
    [[nodiscard]] const Reports &reports() const { return reports_; }
    [[nodiscard]] const Error &error() const { return *error_; }

    // The number of the first unanswered request, and a position before its commit mark.
    [[nodiscard]] std::uint64_t request_number() const { return ready_count_; }
    [[nodiscard]] const routing::Position &search_from() const { return search_from_; }

private:
    enum class Stage { closed, greeting, login, logged_in };

    // A request whose ReadyForQuery is yet to come, and which no session waits for.
    struct Step {
        enum class Kind { required, preparation, discarded };
        Kind kind = Kind::required;
        std::string name{};
        std::string signature{};
    };

    // The part of the session's state that the backend has.
    struct Applied {
        Version settings = 0;
        Version statements = 0;
        std::optional<Version> unnamed = 0;
        StatementNames doubtful{};
        std::size_t custom_settings_bytes = 0;
        bool sequences = false;
        routing::Pin pin = routing::Pin::none;
    };

    // backend.cpp
    Event fail(Error error);
    Event take_report(const Piece &piece);
    Event login_piece(const Piece &piece, std::string &to_client);
    Event step_piece(const Piece &piece);
    void note_ready(const Piece &piece);
    void send_query(std::string_view sql);

    // backend_attach.cpp
    [[nodiscard]] bool lacks_part_of(const SessionState &state, const AttachOptions &options) const;
    void send_attach(const SessionState &state, const AttachOptions &options, bool drops_statements,
                     StatementNames &names);
    void send_without_attach(const SessionState &state, bool drops_statements);
    void prepare_again(const std::string &name, const Statement *statement);

    Stage stage_ = Stage::closed;
    routing::ConnectionId id_;
    std::string answer_key_;
    std::string cluster_;
    std::unique_ptr<Login> login_;
    std::unique_ptr<Error> error_;
    bool takes_attach_ = false;
    bool is_reader_ = false;
    bool awaits_outcome_ = false;
    bool in_transaction_ = false;
    bool rolls_back_ = false;
    std::uint64_t ready_count_ = 0;
    routing::Position search_from_;
    Reports reports_;
    Applied applied_;
    std::list<Step> steps_;
    StatementNames refused_statements_;
};

} // namespace pg_ha::router
