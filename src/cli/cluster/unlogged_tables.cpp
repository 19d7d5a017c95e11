// SPDX-License-Identifier: PostgreSQL
#include "unlogged_tables.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

std::vector<std::string> unlogged_tables(Session &server) {
    std::vector<std::string> tables;
    const Answer databases = server.ask_verbatim("SELECT datname FROM pg_catalog.pg_database"
                                                 " WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1");
    for (std::size_t row = 0; row < databases.rows(); row++) {
        os::leave_if_stopped();
        const std::string database = databases.text(row, "datname");
        Conninfo conninfo = server.conninfo();
        conninfo.set("dbname", database);
        try {
            const Answer found = Session(conninfo, Session::Kind::brief)
                                     .ask("SELECT oid::pg_catalog.regclass::text AS name FROM pg_catalog.pg_class"
                                          " WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 1");
            for (std::size_t table = 0; table < found.rows(); table++)
                tables.push_back(database + ": " + found.text(table, "name"));
        } catch (const Failure &) {
            tables.push_back(database + ": any, because this database could not be queried");
        }
    }
    return tables;
}

std::string unlogged_warning(const std::vector<std::string> &tables) {
    constexpr std::size_t named_max = 10;
    std::string text;
    for (std::size_t i = 0; i < std::min(tables.size(), named_max); i++)
        text += (i == 0 ? "each restart, switchover or failover empties the unlogged tables (" : "; ") + tables[i];
    if (tables.size() > named_max)
        text += "; and " + std::to_string(tables.size() - named_max) + " more";
    return text.empty() ? "" : text + "). To keep a table's rows, run ALTER TABLE ... SET LOGGED.";
}

void warn_of_unlogged_tables(Session &server) {
    if (const std::string warning = unlogged_warning(unlogged_tables(server)); !warning.empty())
        std::cerr << "WARNING:  " << warning << "\n";
}

} // namespace pg_ha::cli
