// SPDX-License-Identifier: PostgreSQL
//
// A server process with pg_ha, as the router sees it. Like PostgreSQL, it notices a closed socket only when it reads or
// writes, and it closes its own socket last. It trusts the router, so it shows a wrong Attach instead of correcting it.
//
// A statement is "VERB[#variant] client argument". Each answer has one row: the verb with its variant, the session's
// setting, and the number of visible commits.
//
//     BEGIN  COMMIT  ROLLBACK  READ  WRITE row  SET value  SLEEP milliseconds
//     LOCK name              until the end of the transaction
//     GUARD name             a transaction-level advisory lock
//     ACQUIRE name, RELEASE  a session-level advisory lock
//     TEMP, DISCARD          a temporary table
#pragma once

#include "database.hpp"
#include "router/protocol/startup.hpp"
#include "routing/decisions.hpp"

namespace pg_ha::router::sim {

class Process {
public:
    Process(Database &database, Member &member, std::shared_ptr<Wire> wire);

    // As pg_terminate_backend() and a cancel request do.
    void terminate();
    void cancel();

    // The router gets an error, and the process does not notice.
    void break_connection();

    // The router may give up on a member that is unreachable for long, and then cannot know when the process exits.
    void note_long_partition() { is_orphan_ = true; }

    // Before a switchover ends the process.
    void announce_shutdown();

    void retry_lock();
    void send_status();

    // A reload ends a status process.
    void reload();

    [[nodiscard]] bool is_backend() const { return stage_ >= Stage::resume; }
    [[nodiscard]] bool is_pooled() const { return is_backend() && request_.pooled && !is_orphan_; }
    [[nodiscard]] const std::string &role_name() const { return role_name_; }

    // Returns the client whose session-level lock it holds, unless a fault has separated it from its router.
    [[nodiscard]] std::string lock_owner() const {
        return session_lock_.empty() || is_orphan_ || wait_ == Wait::exit ? "" : owner_;
    }

    // True while it works for a client that will not keep it.
    [[nodiscard]] bool is_busy_and_shared() const {
        return !was_kept_ && stage_ == Stage::ready && (status_ != 'I' || wait_ != Wait::none);
    }

    // True if a session of the write port with these startup options and this version of the secret could use it.
    [[nodiscard]] bool could_serve(std::string_view options, std::optional<std::size_t> secret_version) const;

private:
    enum class Stage { greeting, status, sasl_first, sasl_final, resume, ready };
    enum class Wait { none, time, lock, commit, exit };

    struct Statement {
        std::string text{}; // the verb and its variant
        std::string client{};
        std::string argument{};
        bool is_simple = false;
        [[nodiscard]] std::string_view verb() const { return std::string_view(text).substr(0, text.find('#')); }
    };

    // process.cpp
    void read();
    void take_message(char type, std::string_view body);
    void pause(Wait reason, Duration time, std::function<void()> next);
    void send(char type, std::string_view body = "");
    template <class Message> void report(const Message &content);
    void flush();
    void fatal(const Error &error);
    void exit();

    // process_login.cpp
    void greet(std::string_view encoded_request);
    void authenticate(std::string_view body);
    void admit();
    void finish_login();
    bool resume(std::string_view body);
    void attach(routing::Attach given);
    void attach_statements(routing::Attach given);
    void report_admission();
    [[nodiscard]] std::size_t other_backends(bool of_own_role) const;
    [[nodiscard]] Role &role() const { return database_.roles.at(role_name_); }

    // process_sql.cpp
    void take_request(char type, std::string_view body);
    void execute(Statement statement);
    bool is_refused();
    void lock();
    void complete();
    void commit(const std::string &tag, const std::function<void()> &next);
    void fail(const char *sqlstate);
    void release_locks(bool also_of_session);
    void ready();
    void report_state();

    Database &database_;
    Network &network_;
    Member &member_;
    std::shared_ptr<Wire> wire_;
    std::uint32_t pid_ = database_.next_pid++;
    Stage stage_ = Stage::greeting;
    Wait wait_ = Wait::none;
    Timer timer_{network_};
    std::string input_;
    std::string output_;
    bool input_has_ended_ = false;
    bool is_terminated_ = false;
    std::size_t statuses_ = 0;
    bool has_delayed_status_ = false;

    // A fault has broken its connection, so the router cannot know when it exits.
    bool is_orphan_ = false;

    // Of the login.
    std::string role_name_;
    std::string options_;
    routing::Request request_;
    ScramExchange exchange_;
    std::string secret_;
    std::size_t secret_version_ = 0;
    std::size_t reloads_ = member_.reloads;

    // Of the attached session.
    std::string setting_;
    std::map<std::string, std::string> statements_;
    std::map<std::uint64_t, std::map<std::string, std::string>> stored_;
    std::string session_lock_;
    bool has_temporary_table_ = false;
    bool was_kept_ = false;
    std::string owner_; // the client whose transaction, lock or table it has
    bool expects_attach_ = false;

    // Of the transaction.
    char status_ = 'I';
    bool expects_lost_ = false;
    bool is_lost_ = false;
    bool holds_guard_ = false;
    bool is_skipping_ = false;
    routing::ReplayGuard replay_guard_;
    Statement portal_;
    Statement running_;
    std::vector<std::string> rows_;

    // For commit marks: the number of this request, the messages of its answer, and those that follow the last row.
    std::uint64_t request_number_ = 0;
    std::uint32_t messages_ = 0;
    std::uint32_t before_tail_ = 0;
    std::string tail_;

    // What it has reported.
    std::string reported_setting_;
    std::optional<routing::Mobility> reported_mobility_;
    routing::Position reported_position_;
    std::size_t last_commit_ = 0;
};

template <class Message> void Process::report(const Message &content) {
    std::string body;
    routing::encode_message(body, content);
    if (routing::is_asynchronous_report(body))
        put_message(output_, routing::message_type, body);
    else
        send(routing::message_type, body);
}

} // namespace pg_ha::router::sim
