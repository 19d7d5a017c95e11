// SPDX-License-Identifier: PostgreSQL
#include "session.hpp"

#include "failure.hpp"
#include "core/address_text.hpp"
#include "os/process.hpp"

#include <libpq-fe.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <poll.h>

namespace pg_ha {
inline namespace client {

namespace {

using Result = std::unique_ptr<PGresult, void (*)(PGresult *)>;

std::string trimmed(std::string text) {
    text.erase(text.find_last_not_of('\n') + 1);
    return text;
}

// In seconds, wherever libpq has found it; 0: none.
int connect_timeout_of(PGconn *connection) {
    const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption *)> options(::PQconninfo(connection), ::PQconninfoFree);
    for (const PQconninfoOption *option = options.get(); option && option->keyword; option++)
        if (option->val && std::string_view(option->keyword) == "connect_timeout")
            return std::max(std::atoi(option->val), 0);
    return 0;
}

// libpq has no error code for these, but its message includes the C library's text for errno.
bool is_network_error(const std::string &message) {
    return std::ranges::any_of(std::array{ECONNREFUSED, EHOSTUNREACH, ENETUNREACH},
                               [&](int error) { return message.find(std::strerror(error)) != std::string::npos; });
}

// With PQERRORS_SQLSTATE, libpq prints each error of a server as a line that ends in two spaces and the SQLSTATE.
// It tries both with and without TLS, and pg_hba.conf may admit only one of them, so any other error counts more.
std::string sqlstate_in(const std::string &message) {
    constexpr std::size_t length = 5;
    std::string state;
    for (std::size_t at = 0; (at = message.find("  ", at)) != std::string::npos; at++) {
        const std::string rest = message.substr(at + 2, length + 1);
        if (rest.find_first_not_of("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == length && rest.back() == '\n' &&
            (state.empty() || state == sqlstate::invalid_authorization))
            state = rest.substr(0, length);
    }
    return state;
}

// The hint for a failed connection, or empty.
std::string hint_for(const std::string &state, Session::Kind kind) {
    if (state == sqlstate::invalid_authorization)
        return "Add a line for this host, role and database (\"replication\" for streaming) to pg_hba.conf there, above the one that rejects it "
               "if there is one, and reload that server. Also check that the role exists and has LOGIN.";
    if (state == sqlstate::invalid_password)
        return "Put the password into ~/.pgpass, or into the file that \"passfile\" names in the connection string, with mode 0600.";
    if (state == sqlstate::insufficient_privilege)
        return kind == Session::Kind::replication ? "Grant the privilege: ALTER ROLE ... REPLICATION."
                                                  : "Grant the privilege: GRANT CONNECT ON DATABASE ... TO ...";
    if (state == sqlstate::connection_timeout)
        return "The server hangs, its host is down, or a firewall drops packets. \"pg_hactl status\" on another member may show which.";
    if (state == sqlstate::unable_to_connect)
        return "Check that the server runs, that the firewall allows its port, and that its listen_addresses includes this address.";
    return "";
}

void ignore_notice(void *, const PGresult *) {}

// A server that becomes a standby ends its sessions with a warning of class 57, which describes a crash.
void print_notice(void *, const PGresult *notice) {
    if (const char *state = ::PQresultErrorField(notice, PG_DIAG_SQLSTATE); !state || !std::string_view(state).starts_with("57"))
        std::cerr << ::PQresultErrorMessage(notice);
}

// Drops a default role, unless the session would lose privileges by that.
constexpr const char *reset_default_role =
    "SELECT pg_catalog.set_config('role', 'none', false) FROM pg_catalog.pg_roles s, pg_catalog.pg_roles c"
    " WHERE s.rolname = SESSION_USER AND c.rolname = CURRENT_USER AND s.oid <> c.oid"
    " AND (s.rolsuper OR NOT c.rolsuper AND pg_catalog.pg_has_role(s.oid, c.oid, 'USAGE'))";

constexpr const char *hint_for_a_hang = "The server hangs or is overloaded. \"pg_hactl status\" on another member may show why.";

} // namespace

std::uint64_t number(const std::string &text) { return std::strtoull(text.c_str(), nullptr, 10); }

Answer::Answer(pg_result *result) {
    const int columns = ::PQnfields(result), rows = ::PQntuples(result);
    for (int column = 0; column < columns; column++)
        columns_.emplace_back(::PQfname(result, column));
    for (int row = 0; row < rows; row++) {
        rows_.emplace_back();
        for (int column = 0; column < columns; column++)
            rows_.back().push_back(::PQgetisnull(result, row, column)
                                       ? std::nullopt
                                       : std::optional<std::string>(::PQgetvalue(result, row, column)));
    }
}

std::optional<std::string> Answer::get(std::size_t row, const std::string &column) const {
    const auto found = std::find(columns_.begin(), columns_.end(), column);
    if (row >= rows_.size() || found == columns_.end())
        return std::nullopt;
    return rows_[row][static_cast<std::size_t>(found - columns_.begin())];
}

Session::Session(Conninfo conninfo, Kind kind, std::chrono::seconds answer_timeout)
    : answer_timeout_(answer_timeout), kind_(kind), conninfo_(std::move(conninfo)), connection_(nullptr, ::PQfinish) {
    if (!std::getenv("PGCONNECT_TIMEOUT"))
        conninfo_.set_default("connect_timeout", "5");
    conninfo_.set_default("application_name", "pg_hactl");
    if (kind == Kind::replication)
        conninfo_.set("replication", "true");
    else
        conninfo_.set_default("dbname", "postgres");
    // OpenSSL would load a program of that name into this process, and other users may have written the string, or a service file.
    if (os::is_root()) {
        const char *key = std::getenv("PGSSLKEY");
        conninfo_.set_default("sslkey", key ? key : "");
        if (conninfo_.get("sslkey").find(':') != std::string::npos)
            throw Failure("root does not use a key in an OpenSSL engine: sslkey=" + conninfo_.get("sslkey"),
                          "Run pg_hactl as the server's user: sudo -u postgres pg_hactl ...");
    }
    // With exit_on_error, a default statement_timeout that cancels the first command also ends the session.
    const Conninfo wanted = conninfo_;
    for (int attempts_left = 4;; attempts_left--) {
        conninfo_ = wanted; // it may ask for the primary, which may have changed
        connect();
        // A server that becomes a standby ends sessions with a WARNING of a crash; what concerns us comes as an error.
        ::PQsetNoticeReceiver(connection_.get(), ignore_notice, nullptr);
        conninfo_.set_server(::PQhost(connection_.get()), ::PQport(connection_.get()));
        if (kind == Kind::replication || kind == Kind::probe)
            return;
        if (kind == Kind::brief)
            answer_timeout_ = std::chrono::seconds(connect_timeout_of(connection_.get()));
        try {
            override_defaults(SessionUse::query);
        } catch (const Failure &) {
            if (::PQstatus(connection_.get()) == CONNECTION_OK || attempts_left == 0)
                throw;
        }
        if (::PQstatus(connection_.get()) == CONNECTION_OK || attempts_left == 0)
            return;
    }
}

void Session::override_defaults(SessionUse use) {
    // The server cannot convert these two encodings to UTF-8.
    const bool converts = reported("server_encoding") != "SQL_ASCII" && reported("server_encoding") != "MULE_INTERNAL";
    const std::string commands = set_commands(use, version()) + "SET client_encoding = " + (converts ? "'UTF8'" : "'SQL_ASCII'");
    // A very short default statement_timeout can cancel even the command that lifts it.
    for (int attempts_left = 10; attempts_left > 0; attempts_left--) {
        Result last(nullptr, ::PQclear);
        for (bool more = ::PQsendQuery(connection_.get(), commands.c_str()) == 1; more;) {
            await_result();
            PGresult *next = ::PQgetResult(connection_.get());
            if (next != nullptr)
                last.reset(next);
            more = next != nullptr && ::PQstatus(connection_.get()) == CONNECTION_OK;
        }
        if (::PQresultStatus(last.get()) == PGRES_COMMAND_OK) {
            try_ask(reset_default_role); // a site may have revoked access to pg_roles
            return;
        }
        if (const char *state = ::PQresultErrorField(last.get(), PG_DIAG_SQLSTATE); !state || state != sqlstate::query_canceled)
            break;
    }
    throw Failure(server() + ": " + trimmed(::PQerrorMessage(connection_.get())), "",
                  ::PQstatus(connection_.get()) == CONNECTION_OK ? exit_failed : exit_unreachable);
}

std::string Session::reported(const char *setting) const {
    const char *value = ::PQparameterStatus(connection_.get(), setting);
    return value ? value : "";
}

Answer Session::ask_verbatim(const std::string &query, const std::vector<std::string> &parameters) {
    const std::string usual = reported("client_encoding"), stored = reported("server_encoding");
    if (usual == stored)
        return ask(query, parameters);
    const std::string set = "SELECT pg_catalog.set_config('client_encoding', $1, false)";
    ask(set, {stored});
    try {
        Answer answer = ask(query, parameters);
        ask(set, {usual});
        return answer;
    } catch (const Failure &) {
        if (::PQtransactionStatus(connection_.get()) == PQTRANS_IDLE)
            ask(set, {usual});
        throw;
    }
}

Session::~Session() = default;

void Session::connect() {
    const auto begin = std::chrono::steady_clock::now();
    Conninfo sent = conninfo_;
    sent.set("client_encoding", ""); // a database refuses a PGCLIENTENCODING that it cannot convert to
    connection_.reset(::PQconnectdb(sent.text().c_str()));
    PGconn *connection = connection_.get();
    if (::PQstatus(connection) == CONNECTION_OK)
        return;
    const std::string why = trimmed(::PQerrorMessage(connection));
    // Before version 17, libpq counts whole seconds, so its timeout can end up to one second early.
    const int timeout = connect_timeout_of(connection);
    const bool timed_out = timeout > 0 && std::chrono::steady_clock::now() - begin >= std::chrono::seconds(std::max(timeout - 1, 1));
    std::string state;
    if (::PQconnectionNeedsPassword(connection)) {
        state = sqlstate::invalid_password;
    } else if (timed_out) {
        state = sqlstate::connection_timeout;
    } else if (is_network_error(why) && conninfo_.get("host").find(',') == std::string::npos) {
        state = sqlstate::unable_to_connect;
    } else {
        // libpq reveals the SQLSTATE of a refusal only at a verbosity that PQconnectdb() cannot set, so try again.
        ::PQsetErrorVerbosity(connection, PQERRORS_SQLSTATE);
        ::PQreset(connection);
        ::PQsetErrorVerbosity(connection, PQERRORS_DEFAULT);
        if (::PQstatus(connection) == CONNECTION_OK)
            return;
        state = sqlstate_in(::PQerrorMessage(connection));
        if (state.empty() && is_network_error(why))
            state = sqlstate::unable_to_connect;
    }
    throw Failure(why, hint_for(state, kind_), exit_unreachable, state);
}

// Returns when PQgetResult() would not block, or at once in a session without a timeout.
void Session::await_result() const {
    const auto end = std::chrono::steady_clock::now() + answer_timeout_;
    while (answer_timeout_.count() > 0 && ::PQisBusy(connection_.get())) {
        os::leave_if_stopped();
        if (wait_check_)
            wait_check_();
        pollfd socket{::PQsocket(connection_.get()), POLLIN, 0};
        if (::poll(&socket, 1, 100) != 1 && std::chrono::steady_clock::now() >= end)
            throw Failure(server() + ": no answer to a query within " + std::to_string(answer_timeout_.count()) + " s",
                          hint_for_a_hang, exit_unreachable);
        if (!::PQconsumeInput(connection_.get()))
            throw Failure(server() + ": " + trimmed(::PQerrorMessage(connection_.get())), "", exit_unreachable);
    }
}

Answer Session::ask(const std::string &query, const std::vector<std::string> &parameters) {
    return execute(query, {parameters.begin(), parameters.end()}, false);
}

Answer Session::run(const std::string &statement, const Parameters &parameters, bool only_warnings) {
    ask(only_warnings ? "SET client_min_messages = warning" : "SET client_min_messages = notice");
    return execute(statement, parameters, true);
}

Answer Session::execute(const std::string &query, const Parameters &parameters, bool print_notices) {
    ::PQsetNoticeReceiver(connection_.get(), print_notices ? print_notice : ignore_notice, nullptr);
    std::vector<const char *> values;
    for (const std::optional<std::string> &parameter : parameters)
        values.push_back(parameter ? parameter->c_str() : nullptr);
    Result result(nullptr, ::PQclear);
    // A walsender takes only the simple query protocol.
    if (kind_ == Kind::replication
            ? ::PQsendQuery(connection_.get(), query.c_str())
            : ::PQsendQueryParams(connection_.get(), query.c_str(), static_cast<int>(values.size()), nullptr, values.data(), nullptr, nullptr, 0))
        while (::PQstatus(connection_.get()) == CONNECTION_OK) {
            await_result();
            PGresult *next = ::PQgetResult(connection_.get());
            if (next == nullptr)
                break;
            result.reset(next);
        }
    if (::PQresultStatus(result.get()) == PGRES_TUPLES_OK || ::PQresultStatus(result.get()) == PGRES_COMMAND_OK)
        return Answer(result.get());
    if (::PQstatus(connection_.get()) != CONNECTION_OK)
        throw Failure(server() + ": " + trimmed(::PQerrorMessage(connection_.get())), "", exit_unreachable);
    const auto field = [&result](int code) {
        const char *text = ::PQresultErrorField(result.get(), code);
        return std::string(text ? text : "");
    };
    const std::string detail = field(PG_DIAG_MESSAGE_DETAIL), hint = field(PG_DIAG_MESSAGE_HINT), state = field(PG_DIAG_SQLSTATE);
    throw Failure(server() + ": " + field(PG_DIAG_MESSAGE_PRIMARY) + (detail.empty() ? "" : "\nDETAIL:  " + detail),
                  hint.empty() && state == sqlstate::insufficient_privilege ? permission_hint_ : hint, exit_failed, state);
}

std::optional<Answer> Session::try_ask(const std::string &query, const std::vector<std::string> &parameters) {
    try {
        return ask(query, parameters);
    } catch (const Failure &failure) {
        if (failure.status() == exit_unreachable)
            throw;
        return std::nullopt;
    }
}

std::string Session::value(const std::string &query, const std::vector<std::string> &parameters) {
    const Answer answer = ask(query, parameters);
    return answer.rows() == 1 ? answer.text(0, answer.columns()[0]) : "";
}

void Session::send_if_idle(const std::string &query) {
    if (::PQconsumeInput(connection_.get()) != 1)
        return;
    while (::PQisBusy(connection_.get()) == 0)
        if (!Result(::PQgetResult(connection_.get()), ::PQclear)) {
            ::PQsendQuery(connection_.get(), query.c_str());
            return;
        }
}

std::string Session::scrambled(const std::string &password, const std::string &role) {
    const std::unique_ptr<char, void (*)(void *)> text(
        ::PQencryptPasswordConn(connection_.get(), password.c_str(), role.c_str(), "scram-sha-256"), ::PQfreemem);
    if (!text)
        throw Failure(server() + ": " + trimmed(::PQerrorMessage(connection_.get())));
    return text.get();
}

std::string Session::password() const { return ::PQpass(connection_.get()); }

int Session::version() const { return ::PQserverVersion(connection_.get()); }

bool Session::is_primary() const { return reported("in_hot_standby") == "off"; }

const void *Session::tls_connection() const { return ::PQsslStruct(connection_.get(), "OpenSSL"); }

bool Session::is_superuser() const { return reported("is_superuser") == "on"; }

std::string Session::server() const { return host_and_port(conninfo_.get("host"), conninfo_.get("port")); }

std::optional<std::string> Session::schema() {
    const Answer answer = ask("SELECT pg_catalog.quote_ident(n.nspname) || '.' AS schema FROM pg_catalog.pg_extension e "
                              "JOIN pg_catalog.pg_namespace n ON n.oid = e.extnamespace WHERE e.extname = 'pg_ha'");
    return answer.get(0, "schema");
}

bool Session::only_observes() { return value("SELECT pg_catalog.current_setting('pg_ha.mode', true)") == "observe"; }

std::string Session::required_schema() {
    if (const auto found = schema())
        return *found;
    if (only_observes())
        throw Failure("pg_ha only observes on " + server(), "\"pg_hactl observed\" on that host shows what it would have done.");
    if (ask("SELECT FROM pg_catalog.pg_settings WHERE name = 'pg_ha.node_name'").rows() == 0)
        throw Failure(server() + " has not loaded pg_ha, and is not a member of a cluster", not_a_member_hint, exit_unreachable);
    throw Failure("database \"" + value("SELECT pg_catalog.current_database()") + "\" of " + server() + " has no extension pg_ha",
                  "Name another database with dbname=, or run CREATE EXTENSION pg_ha there.", exit_unreachable);
}

} // namespace client
} // namespace pg_ha
