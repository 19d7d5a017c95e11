// SPDX-License-Identifier: PostgreSQL
//
// How a subcommand reaches the members of a cluster.
//
// The servers that the user has named, with -d, PG* variables or libpq's defaults, are connected to exactly as named.
// If that is a superuser's session over a Unix socket, the command is local: it reaches the other members with the
// replication role's login, and the local server authorizes each change (server/session/requests.cpp).
// Otherwise the user's own login is used for every member.
//
// Each connection is refused unless the server and the SQL of its database are of release 1.6 or later.
#pragma once

#include "client/failure.hpp"
#include "client/session.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pg_ha::cli {

// A data member and its PostgreSQL port.
struct Address {
    std::string name, host, port;
};
Address address_of(const Answer &members, std::size_t row); // a row of ha_members

struct Connection {
    Session session;
    std::string schema; // of the extension, quoted and with a dot
    std::string name;   // of the member; empty for a remote host that the user has named

    // The session has the replication role's login, so the local server has to authorize each operation.
    bool needs_authorization = false;
};

std::string text_array(const Parameters &elements); // a literal of the type text[]

// All methods throw Failure.
class Cluster {
public:
    // Backups and restores take any SQL. The server keeps starting its backups until the extension is updated, and
    // that update needs a primary, which a cluster that is to be restored may lack.
    enum class Sql : std::uint8_t { since_1_6, any };

    // Root continues as the owner of the local server, if `named` is its Unix socket and names no user.
    explicit Cluster(Conninfo named, Sql sql = Sql::since_1_6);

    // Connects to one named server after the other, until `done` returns true. If none of them answers, it continues
    // with the members that the local server has listed earlier. Returns the failures, or throws them with
    // exit_unreachable if `done` has never returned.
    std::optional<Failure> visit(const std::function<bool(Connection &)> &done,
                                 Session::Kind kind = Session::Kind::sql);

    Connection connect(); // the first server that answers
    Connection connect(const Address &member, Session::Kind kind = Session::Kind::sql);
    Connection primary(); // exit_no_primary if servers answer, but no primary does

    // Runs an operation of driver/operations.hpp once, and prints its notices. A Failure with exit_unreachable means
    // that the outcome is unknown.
    Answer call(Connection &member, std::string_view operation, const Parameters &arguments = {});

    // For a client that follows the primary. In place of the local socket alone, it lists all data members.
    Conninfo client_conninfo();

    // For further connections. A server that hangs must not delay a search among the members for long.
    void set_connect_timeout(int seconds);

    // For a command that gives its own advice. Warnings are still printed.
    void hide_notices() { hides_notices_ = true; }

    bool is_local(); // connects, unless a connection has already shown it

private:
    struct Login {
        Conninfo conninfo;
        bool is_replication_role = false;
    };
    struct LocalMember {
        Conninfo conninfo;
        std::string name;
        std::vector<Login> logins; // for the other members, in the order in which they are tried
        std::vector<Address> others;
    };

    Connection open(Conninfo conninfo, Session::Kind kind) const;
    Connection open_named(const Conninfo &conninfo, Session::Kind kind);
    Connection open_other(const Address &member, Session::Kind kind);
    void learn_local_member(Connection &local);
    Answer request(Connection &member, std::string_view operation, const Parameters &arguments);

    Conninfo named_;
    Sql sql_;
    bool hides_notices_ = false;
    bool has_connected_ = false;
    std::optional<LocalMember> local_;
    std::optional<int> connect_timeout_;
};

} // namespace pg_ha::cli
