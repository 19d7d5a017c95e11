// SPDX-License-Identifier: PostgreSQL
//
// A session with one server, and answers whose columns are asked by name, so that a column which an older
// or newer server has not is simply absent.
#pragma once

#include "conninfo.hpp"
#include "driver/session_settings.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

struct pg_conn;
struct pg_result;

namespace pg_ha {
inline namespace client {

// "create" on a reinstalled host would start a second cluster at a member's address.
inline constexpr const char *not_a_member_hint =
    "If the cluster exists, run \"pg_hactl join HOST\" on that server's host, with another member as HOST. Run "
    "\"pg_hactl create\" only for a new cluster.";

using Parameters = std::vector<std::optional<std::string>>; // std::nullopt is NULL

class Answer {
public:
    explicit Answer(pg_result *result);
    Answer(std::vector<std::string> columns, std::vector<std::vector<std::optional<std::string>>> rows)
        : columns_(std::move(columns)), rows_(std::move(rows)) {}

    std::size_t rows() const { return rows_.size(); }
    const std::vector<std::string> &columns() const { return columns_; }
    std::optional<std::string> get(std::size_t row, const std::string &column) const; // null and no such column
    std::string text(std::size_t row, const std::string &column) const { return get(row, column).value_or(""); }
    bool is_true(std::size_t row, const std::string &column) const { return get(row, column) == "t"; }

private:
    std::vector<std::string> columns_;
    std::vector<std::vector<std::optional<std::string>>> rows_;
};

std::uint64_t number(const std::string &text); // of an answer; 0: it is none

class Session {
public:
    // Both throw Failure with status exit_unreachable.  A session for replication takes replication
    // commands instead of SQL.  A brief session is for status queries: each answer has to arrive within the
    // connect timeout, so that a server that hangs does not hold the caller.  A probe only connects and
    // sends no query, so it fails only if the server does not admit it.
    enum class Kind { sql,
                      brief,
                      probe,
                      replication };
    explicit Session(Conninfo conninfo, Kind kind = Kind::sql, std::chrono::seconds answer_timeout = {});
    ~Session();
    Session(Session &&) = default;
    Session(const Session &) = delete;
    Session &operator=(const Session &) = delete;

    Answer ask(const std::string &query, const std::vector<std::string> &parameters = {}); // throws Failure
    // Texts are UTF-8, except here: a file name must keep its bytes, whatever the database's encoding is.
    Answer ask_verbatim(const std::string &query, const std::vector<std::string> &parameters = {});
    // Nothing if the server refuses: no such function, no right.
    std::optional<Answer> try_ask(const std::string &query, const std::vector<std::string> &parameters = {});
    std::string value(const std::string &query, const std::vector<std::string> &parameters = {}); // of one row

    // As ask(), for a statement that the user has requested: its notices and warnings go to standard error.
    Answer run(const std::string &statement, const Parameters &parameters, bool only_warnings = false);
    // The hint of a Failure for missing privileges, unless the server gives one.
    void set_permission_hint(std::string hint) { permission_hint_ = std::move(hint); }

    void override_defaults(SessionUse use); // the constructor has done so for queries; throws Failure

    // Sends a query and ignores its result.  Does nothing while the previous one is still running.
    void send_if_idle(const std::string &query);
    // Zero: none.  A query with a timeout also ends, with os::Stopped, when the process is asked to stop.
    void set_answer_timeout(std::chrono::seconds timeout) { answer_timeout_ = timeout; }
    // A query with a timeout calls `check` at least every 100 ms while it waits.  If that throws, close the session.
    void set_wait_check(std::function<void()> check) { wait_check_ = std::move(check); }

    // What the server stores instead of a password, so that none appears in its log.  Throws Failure.
    std::string scrambled(const std::string &password, const std::string &role);
    std::string password() const; // by which this session was let in, wherever libpq found it

    const Conninfo &conninfo() const { return conninfo_; } // of this very server
    int version() const;                                   // 150020
    std::string server() const;                            // "db1:5432", for people
    bool is_primary() const;
    bool is_superuser() const;
    const void *tls_connection() const; // OpenSSL's SSL object; null without TLS
    // pg_ha's schema, quoted and with a dot; nothing if this database has no extension pg_ha.
    std::optional<std::string> schema();
    std::string required_schema(); // throws Failure with exit_unreachable
    bool only_observes();          // pg_ha.mode = observe

private:
    std::string reported(const char *setting) const; // to the client by the server; empty if it is not

    void connect();            // throws Failure
    void await_result() const; // throws Failure
    Answer execute(const std::string &query, const Parameters &parameters, bool print_notices);

    std::chrono::seconds answer_timeout_;
    std::function<void()> wait_check_;
    Kind kind_;
    Conninfo conninfo_;
    std::string permission_hint_;
    std::unique_ptr<pg_conn, void (*)(pg_conn *)> connection_;
};

} // namespace client
} // namespace pg_ha
