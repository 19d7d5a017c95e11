// SPDX-License-Identifier: PostgreSQL
#include "unlogged_tables.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

enum class Unlogged { all, with_rows };

bool is_known_as_empty(Session &session, const std::string &table) {
    const auto answer = session.try_ask(
        "SELECT NOT pg_catalog.pg_is_in_recovery() AND pg_catalog.pg_relation_size($1::oid) = 0 AS is_empty", {table});
    return answer && answer->is_true(0, "is_empty");
}

// A login costs far more than the listing of a directory. PostgreSQL empties the relations that have an init fork, so a
// database without such a file needs no login. If the listing is refused or too slow, each database gets one.
Answer databases_to_search(Session &server) {
    const std::string all = "SELECT datname FROM pg_catalog.pg_database d WHERE datallowconn AND datconnlimit <> -2";
    const std::string has_init_fork = R"( AND EXISTS (SELECT FROM unnest('base'::text || ARRAY(
            SELECT concat_ws('/', 'pg_tblspc', t, v) FROM pg_ls_dir('pg_tblspc') t, pg_ls_dir('pg_tblspc/' || t) v
            WHERE starts_with(v, 'PG_'))) place, pg_ls_dir(place || '/' || d.oid, true, false) f
        WHERE right(f, 5) = '_init'))";
    try {
        return Session(server.conninfo(), Session::Kind::brief).ask_verbatim(all + has_init_fork + " ORDER BY 1");
    } catch (const Failure &) {
        return server.ask_verbatim(all + " ORDER BY 1");
    }
}

std::vector<std::string> find_unlogged(Session &server, Unlogged wanted) {
    std::vector<std::string> tables;
    const Answer databases = databases_to_search(server);
    for (std::size_t row = 0; row < databases.rows(); row++) {
        os::leave_if_stopped();
        const std::string database = databases.text(row, "datname");
        Conninfo conninfo = server.conninfo();
        conninfo.set("dbname", database);
        try {
            Session session(conninfo, Session::Kind::brief);
            const Answer found =
                session.ask("SELECT oid, oid::pg_catalog.regclass::text AS name FROM pg_catalog.pg_class"
                            " WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 2");
            for (std::size_t table = 0; table < found.rows(); table++) {
                tables.push_back(database + ": " + found.text(table, "name"));
                if (wanted == Unlogged::with_rows && is_known_as_empty(session, found.text(table, "oid")))
                    tables.pop_back();
            }
        } catch (const Failure &) {
            if (wanted == Unlogged::all)
                tables.push_back(database + ": any, because this database could not be queried");
        }
    }
    return tables;
}

std::string the_unlogged(const std::vector<std::string> &tables) {
    constexpr std::size_t named_max = 10;
    std::string text = "the unlogged tables (";
    for (std::size_t i = 0; i < std::min(tables.size(), named_max); i++)
        text += (i == 0 ? "" : "; ") + tables[i];
    if (tables.size() > named_max)
        text += "; and " + std::to_string(tables.size() - named_max) + " more";
    return text + ")";
}

const std::string how_to_keep_rows = "To keep a table's rows, run ALTER TABLE ... SET LOGGED.";

} // namespace

std::vector<std::string> unlogged_tables(Session &server) { return find_unlogged(server, Unlogged::all); }

std::string unlogged_warning(const std::vector<std::string> &tables) {
    if (tables.empty())
        return "";
    return "each restart, switchover or failover empties " + the_unlogged(tables) + ". " + how_to_keep_rows;
}

void require_no_unlogged_rows(Session &server) {
    if (const std::vector<std::string> tables = find_unlogged(server, Unlogged::with_rows); !tables.empty())
        throw Failure("the restart would empty " + the_unlogged(tables),
                      how_to_keep_rows + " To give them up, add --accept-unlogged-loss.");
}

void warn_of_unlogged_tables(Session &server) {
    if (const std::string warning = unlogged_warning(unlogged_tables(server)); !warning.empty())
        std::cerr << "WARNING:  " << warning << "\n";
}

} // namespace pg_ha::cli
