// SPDX-License-Identifier: PostgreSQL
#include "cluster.hpp"

#include "followers.hpp"
#include "cli/host/account.hpp"
#include "cli/host/member_login.hpp"
#include "client/local_socket.hpp"
#include "client/member_password.hpp"
#include "core/address_text.hpp"
#include "core/release.hpp"
#include "driver/operations.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <cstdlib>
#include <stdexcept>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *operator_hint =
    "Run pg_hactl on a member, as root or as the server's user. For remote use, run GRANT ha_operator TO the role.";
constexpr const char *superuser_hint = "This needs a superuser; the role ha_operator is not enough. "
                                       "Run pg_hactl on a member, as root or as the server's user.";
constexpr const char *update_hint = "Install this release of pg_ha on all members and restart them. Then run "
                                    "ALTER EXTENSION pg_ha UPDATE on the primary, in the database postgres.";
constexpr const char *login_hint = "On a member, pg_hactl logs in to the others with pg_ha.replication_conninfo. "
                                   "Run it as root or as the server's user; \"pg_hactl doctor\" checks that login.";

// The SQLSTATE feature_not_supported. No other member is tried after such a refusal.
constexpr const char *too_old_state = "0A000";

// Release 1.6 has added pg_ha.refuse_slot_loss. Without the library, a line in the files makes a setting with flags.
constexpr const char *release_query =
    "SELECT pg_catalog.pg_settings_get_flags('pg_ha.port') = '{}'"
    " AND pg_catalog.pg_settings_get_flags('pg_ha.refuse_slot_loss') IS DISTINCT FROM '{}' AS is_old_server,"
    " (SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_ha' AND extversion ~ '^1[.][0-5]$')"
    " AS old_sql, pg_catalog.current_database() AS database,"
    " pg_catalog.current_setting('pg_ha.following', true) <> '' AS is_follower";

void refuse_old_release(Session &session, Cluster::Sql sql) {
    const Answer found = session.ask(release_query);
    if (const auto site = found.is_true(0, "is_follower") ? site_report(session) : std::nullopt)
        throw IsFollower(session.server(), *site);
    if (found.is_true(0, "is_old_server"))
        throw Failure(too_old(session.server(), "1.5 or earlier"), too_old_hint, exit_failed, too_old_state);
    if (!found.get(0, "old_sql") || sql == Cluster::Sql::any)
        return;
    std::string hint = "On the primary, run ALTER EXTENSION pg_ha UPDATE TO '1.6' in that database.";
    if (!session.is_primary())
        hint += " This standby has to replay that. If there is no primary, the view ha_cluster shows why, and "
                "SELECT ha_failover() shows how to force one.";
    const std::string who = "database \"" + found.text(0, "database") + "\" of " + session.server();
    throw Failure(too_old(who, found.text(0, "old_sql")), hint, exit_failed, too_old_state);
}

bool names_user(const Conninfo &conninfo) {
    return !conninfo.get("user").empty() || !conninfo.get("service").empty() || std::getenv("PGUSER") != nullptr ||
           std::getenv("PGSERVICE") != nullptr;
}

// Another login may succeed. A missing password counts, and so does a refusal without a SQLSTATE, as by TLS.
bool is_refused_login(const Failure &failure) {
    const std::string &state = failure.sqlstate();
    return state.empty() || state == sqlstate::invalid_authorization || state == sqlstate::invalid_password ||
           state == sqlstate::insufficient_privilege || state == sqlstate::too_many_connections;
}

Failure with_hint(const Failure &failure, const std::string &hint) {
    return Failure(failure.what(), hint, failure.status(), failure.sqlstate());
}

// Several servers may fail in the same way, for example by pointing to the same primary.
void add_failure(std::optional<Failure> &failures, const Failure &failure) {
    os::leave_if_stopped();
    std::string text = failures ? failures->what() : "";
    if (text.find(failure.what()) == std::string::npos)
        text += (text.empty() ? "" : "\n") + std::string(failure.what());
    failures.emplace(text, failure.hint(), exit_unreachable, failure.sqlstate());
}

Conninfo replication_login(const std::string &setting) {
    Conninfo login(setting);
    login.set("dbname", "postgres");
    login.set("application_name", "pg_hactl");
    login.set("password", login.get("password")); // even an empty one keeps PGPASSWORD from hiding the password file
    return login;
}

// The rows of ha_run_request() hold one value each.
Answer rows_of(const Answer &values) {
    std::vector<std::string> columns;
    std::vector<Parameters> rows;
    for (std::size_t i = 0; i < values.rows(); i++) {
        if (number(values.text(i, "row_number")) != rows.size() || rows.empty())
            rows.emplace_back();
        if (rows.size() == 1)
            columns.push_back(values.text(i, "column_name"));
        rows.back().push_back(values.get(i, "value"));
    }
    for (Parameters &row : rows)
        row.resize(columns.size());
    return {std::move(columns), std::move(rows)};
}

// The server's opinion of the primary, which any role may query.
Answer primary_known_to(Connection &server) {
    return server.session.ask("SELECT " + server.schema + "ha_is_primary() AS here, name, host, port FROM " +
                              server.schema + "ha_primary()");
}

} // namespace

Address address_of(const Answer &members, std::size_t row) {
    return {members.text(row, "name"), members.text(row, "postgres_host"), members.text(row, "postgres_port")};
}

std::string text_array(const Parameters &elements) {
    std::string literal;
    for (const std::optional<std::string> &element : elements) {
        literal += literal.empty() ? "" : ",";
        if (!element) {
            literal += "NULL";
            continue;
        }
        literal += '"';
        for (const char c : *element) {
            if (c == '"' || c == '\\')
                literal += '\\';
            literal += c;
        }
        literal += '"';
    }
    return "{" + literal + "}";
}

Cluster::Cluster(Conninfo named, Sql sql) : named_(std::move(named)), sql_(sql) {
    if (::geteuid() != 0 || names_user(named_))
        return;
    if (const std::optional<uid_t> owner = socket_owner(named_); owner && *owner != 0)
        work_as(*owner);
}

void Cluster::set_connect_timeout(int seconds) { connect_timeout_ = seconds; }

bool Cluster::is_local() {
    if (!has_connected_)
        connect();
    return local_.has_value();
}

// ---- connections ----

Connection Cluster::open(Conninfo conninfo, Session::Kind kind) const {
    if (connect_timeout_)
        conninfo.set("connect_timeout", std::to_string(*connect_timeout_));
    Session session = session_with_any_password(conninfo, kind);
    session.set_permission_hint(operator_hint);
    refuse_old_release(session, sql_);
    std::string schema = session.required_schema();
    return {std::move(session), std::move(schema), ""};
}

Connection Cluster::open_named(const Conninfo &conninfo, Session::Kind kind) {
    Connection connection = open(conninfo, kind);
    if (is_socket(connection.session.conninfo().get("host")) && connection.session.is_superuser()) {
        if (!local_)
            learn_local_member(connection);
        if (connection.session.server() == host_and_port(local_->conninfo.get("host"), local_->conninfo.get("port")))
            connection.name = local_->name;
    }
    has_connected_ = true;
    return connection;
}

void Cluster::learn_local_member(Connection &local) {
    const Answer self =
        local.session.ask("SELECT node_name, pg_catalog.current_setting('pg_ha.replication_conninfo') AS login FROM " +
                          local.schema + "ha_cluster");
    LocalMember member{local.session.conninfo(), self.text(0, "node_name"), {{named_}}, {}};
    const Answer others =
        local.session.ask("SELECT * FROM " + local.schema + "ha_members WHERE kind = 'data' AND NOT is_self");
    for (std::size_t row = 0; row < others.rows(); row++)
        member.others.push_back(address_of(others, row));
    try {
        const Conninfo login = replication_login(self.text(0, "login"));
        demand_tls_as(member.logins.front().conninfo, login); // or an impostor would get a second attempt
        member.logins.insert(names_user(named_) ? member.logins.end() : member.logins.begin(), {login, true});
    } catch (const Failure &) { // the setting is no connection string, which must not keep "status" from showing that
    }
    local_ = std::move(member);
}

Connection Cluster::open_other(const Address &member, Session::Kind kind) {
    std::vector<Login> &logins = local_->logins;
    std::optional<Failure> refusal;
    for (auto login = logins.begin(); login != logins.end(); ++login) {
        try {
            Conninfo conninfo = login->conninfo;
            conninfo.set_server(member.host, member.port);
            Connection connection = open(conninfo, kind);
            // The replication role of a manual set-up may be a superuser.
            connection.needs_authorization = login->is_replication_role && !connection.session.is_superuser();
            if (login->is_replication_role &&
                connection.session.value("SELECT pg_catalog.pg_has_role('pg_monitor', 'USAGE')") != "t")
                throw Failure("the replication role is not a member of pg_monitor",
                              "Run GRANT pg_monitor TO that role on the primary.", exit_unreachable,
                              std::string(sqlstate::insufficient_privilege));
            std::rotate(logins.begin(), login, login + 1); // a login that is refused fills the server's log
            return connection;
        } catch (const Failure &failure) {
            if (!is_refused_login(failure))
                throw;
            const bool not_authenticated = failure.sqlstate() == sqlstate::invalid_authorization ||
                                           failure.sqlstate() == sqlstate::invalid_password;
            if (login->is_replication_role || !refusal)
                refusal = not_authenticated ? with_hint(failure, login_hint) : failure;
        }
    }
    throw Failure(*refusal);
}

Connection Cluster::connect(const Address &member, Session::Kind kind) {
    Conninfo conninfo = named_;
    conninfo.set_server(member.host, member.port);
    Connection connection = !is_local()                   ? open(conninfo, kind)
                            : member.name == local_->name ? open(local_->conninfo, kind)
                                                          : open_other(member, kind);
    connection.name = member.name;
    return connection;
}

std::optional<Failure> Cluster::visit(const std::function<bool(Connection &)> &done, Session::Kind kind) {
    std::optional<Failure> failures;
    std::vector<IsFollower> followers;
    bool answered = false;
    const auto attempt = [&](const std::function<Connection()> &open_one) {
        try {
            Connection connection = open_one();
            const bool result = done(connection);
            answered = true;
            return result;
        } catch (const IsFollower &follower) { // a list of hosts may name both sites
            if (named_.single_hosts().size() == 1)
                throw;
            followers.emplace_back(follower);
            return false;
        } catch (const Failure &failure) {
            if (failure.status() == exit_misused || failure.sqlstate() == too_old_state)
                throw;
            add_failure(failures, failure);
            return false;
        }
    };
    for (const Conninfo &one : named_.single_hosts())
        if (attempt([&] { return open_named(one, kind); }))
            return failures;
    if (!answered && local_)
        for (const Address &other : local_->others)
            if (attempt([&] { return connect(other, kind); }))
                return failures;
    if (!answered && !followers.empty())
        throw IsFollower(followers.front());
    if (!answered)
        throw Failure(*failures);
    return failures;
}

Connection Cluster::connect() {
    std::optional<Connection> first;
    visit([&first](Connection &server) {
        first.emplace(std::move(server));
        return true;
    });
    return std::move(*first);
}

Connection Cluster::primary() {
    std::optional<Connection> found;
    std::optional<Failure> failures;
    const std::optional<Failure> unreachable = visit([&](Connection &server) {
        const Answer known = primary_known_to(server);
        const Address address{known.text(0, "name"), known.text(0, "host"), known.text(0, "port")};
        try {
            if (known.is_true(0, "here")) {
                found.emplace(std::move(server)).name = address.name;
            } else if (!address.host.empty()) {
                if (Connection other = connect(address); primary_known_to(other).is_true(0, "here"))
                    found.emplace(std::move(other));
            }
        } catch (const Failure &failure) {
            if (failure.sqlstate() == too_old_state)
                throw;
            add_failure(failures, failure);
        }
        return found.has_value();
    });
    if (found)
        return std::move(*found);
    if (unreachable)
        add_failure(failures, *unreachable);
    const std::string hint = failures && !failures->hint().empty() ? " " + failures->hint() : "";
    throw Failure("no primary is reachable" + (failures ? ":\n" + std::string(failures->what()) : ""),
                  "\"pg_hactl status\" shows whether there is one, and what is blocking an election." + hint,
                  exit_no_primary);
}

Conninfo Cluster::client_conninfo() {
    if (!is_local() || local_->others.empty() || named_.single_hosts().size() > 1)
        return named_;
    Conninfo conninfo = connect(local_->others.front()).session.conninfo();
    Connection any = connect();
    const Answer all = any.session.ask("SELECT pg_catalog.string_agg(postgres_host, ',') AS hosts,"
                                       " pg_catalog.string_agg(postgres_port::text, ',') AS ports FROM " +
                                       any.schema + "ha_members WHERE kind = 'data'");
    conninfo.set_server(all.text(0, "hosts"), all.text(0, "ports"));
    return conninfo;
}

// ---- operations ----

Answer Cluster::request(Connection &member, std::string_view operation, const Parameters &arguments) {
    const std::string name(operation), array = text_array(arguments);
    std::string user;
    try {
        Connection local = open(local_->conninfo, Session::Kind::sql);
        const std::string challenge = member.session.value("SELECT " + member.schema + "ha_request_challenge()");
        user = local.session.value("SELECT " + local.schema +
                                       "ha_authorize_request($1::text, $2::text, $3::text, $4::text[])",
                                   {challenge, member.name, name, array});
    } catch (const Failure &failure) { // the request has not been sent, so its outcome is known
        throw Failure(failure.what(), failure.hint(), exit_failed, failure.sqlstate());
    }
    return rows_of(
        member.session.run("SELECT * FROM " + member.schema + "ha_run_request($1::text, $2::text, $3::text[])",
                           {user, name, array}, hides_notices_));
}

Answer Cluster::call(Connection &member, std::string_view operation, const Parameters &arguments) {
    const Operation *known = find_operation(operation);
    if (known == nullptr)
        throw std::logic_error("there is no operation " + std::string(operation));
    try {
        if (member.needs_authorization)
            return request(member, operation, arguments);
        return member.session.run(statement_of(*known, member.schema), arguments, hides_notices_);
    } catch (const Failure &failure) {
        if (failure.sqlstate() == sqlstate::undefined_function) // an operation that 1.6 lacks
            throw with_hint(failure, update_hint);
        if (known->privilege == Privilege::superuser && failure.hint() == operator_hint)
            throw with_hint(failure, superuser_hint);
        throw;
    }
}

} // namespace pg_ha::cli
