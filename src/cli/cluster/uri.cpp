// SPDX-License-Identifier: PostgreSQL
//
// Each string names every server, except a delayed standby for reads, so it stays right whoever leads:
// libpq asks one after the other for its role.  One that
// stands still would keep it waiting without connect_timeout, and a host that has lost its power for hours without the others.
// User and database are the client's business.
#include "uri.hpp"

#include "cli/output/json.hpp"
#include "client/failure.hpp"
#include "core/address_text.hpp"
#include "connection_option.hpp"
#include "reason_codes.hpp"
#include "status.hpp"
#include "cli/output/table.hpp"

#include <libpq-fe.h>

#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr int balances_from = 160000; // older ones refuse a string that has load_balance_hosts

std::string start_of_uri(const Answer &members, bool for_reads) {
    std::string servers;
    for (std::size_t row = 0; row < members.rows(); row++)
        if (members.text(row, "kind") != "witness" && !(for_reads && has_reason(members, row, Reason::delayed)))
            servers += (servers.empty() ? "" : ",") + host_and_port(members.text(row, "postgres_host"), members.text(row, "postgres_port"));
    return "postgresql://" + servers + "/?connect_timeout=3&keepalives_idle=5&keepalives_interval=5&tcp_user_timeout=10000&target_session_attrs=";
}

} // namespace

Uris client_uris(const Answer &members, int libpq) {
    return {start_of_uri(members, false) + "read-write",
            start_of_uri(members, true) + "prefer-standby" + (libpq >= balances_from ? "&load_balance_hosts=random" : "")};
}

int run_uri(const UriOptions &options) {
    const Answer members = look(options.conninfo).members;
    if (members.rows() == 0)
        throw Failure("the server is not a member of a cluster", not_a_member_hint);
    const Uris uris = client_uris(members, ::PQlibVersion());
    if (options.json)
        std::cout << json_line({{"writes", uris.writes}, {"reads", uris.reads}});
    else
        std::cout << format_table({{"writes", uris.writes}, {"reads", uris.reads}});
    return exit_done;
}

Action uri_command(CommandLine &line) {
    UriOptions uri;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.flag("json", uri.json, "print one JSON object with the keys \"writes\" and \"reads\"");
    line.parse({
        .description = "pg_hactl uri prints two connection strings for libpq and drivers built on it. The first\n"
                       "connects to the primary. The second connects to a standby, or to the primary if no standby\n"
                       "is available. Add your user and database:\n"
                       "postgresql://USER@db1:5432,db2:5432/DATABASE?...",
        .usage = {"[-d CONNINFO] [--json]"},
        .exit_status = "0 success, 1 the server is not in a cluster, 3 no member reachable,\n"
                       "4 invalid command line.",
    });
    return with_members(run_uri, uri, conninfo);
}

} // namespace pg_ha::cli
