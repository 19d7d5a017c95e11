// SPDX-License-Identifier: PostgreSQL
//
// A server says that it is the primary only while its lease holds, so few checks and short ones are enough: the old
// primary is marked down before another can be up, also when it stands still and answers nothing.
#include "haproxy.hpp"

#include "client/failure.hpp"
#include "core/address_text.hpp"
#include "connection_option.hpp"
#include "reason_codes.hpp"
#include "status.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

// Who comes before the death of a primary was noticed is refused there.  HAProxy then holds him as long as it would wait for a
// connection, up to a second, and looks for another server only after that.
constexpr const char *head = R"(defaults
    mode tcp
    timeout connect 100ms
    timeout check 1s
    timeout client 1d
    timeout server 1d
    option clitcpka
    option srvtcpka
    option redispatch 1
)";

std::string servers(const Answer &members, bool https, bool for_reads) {
    std::string text;
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.text(row, "kind") == "witness" || (for_reads && has_reason(members, row, Reason::delayed)))
            continue;
        const std::string name = members.text(row, "name"), port = members.text(row, "http_port");
        if (port.empty())
            throw Failure(name + " does not answer health checks",
                          "Set pg_ha.http_port there and restart it; if it is down, start it first.");
        text += "    server " + name + " " + host_and_port(members.text(row, "postgres_host"), members.text(row, "postgres_port")) +
                " check port " + port + (https ? " check-ssl verify none" : "") +
                "\n";
    }
    return text;
}

std::string section(const std::string &name, int port, const std::string &path, const std::string &servers) {
    return "\nlisten " + name + "\n    bind *:" + std::to_string(port) + "\n    option httpchk OPTIONS " + path +
           "\n    http-check expect status 200\n"
           "    default-server inter 100ms fall 2 rise 1 on-marked-down shutdown-sessions\n" +
           servers;
}

} // namespace

std::string haproxy_configuration(const Answer &members, bool https) {
    return head + section("primary", 5000, "/primary", servers(members, https, false)) +
           section("replicas", 5001, "/replica", servers(members, https, true)) +
           "    server PRIMARY 127.0.0.1:5000 backup\n"; // while there is no standby; no member has capitals in its name
}

int run_haproxy(const HaproxyOptions &options) {
    std::cout << haproxy_configuration(look(options.conninfo).members, options.https);
    return exit_done;
}

Action haproxy_command(CommandLine &line) {
    HaproxyOptions haproxy;
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.flag("https", haproxy.https, "use TLS for health checks (pg_ha.http_ssl is on)");
    line.parse({
        .description = "pg_hactl haproxy prints a configuration for HAProxy that routes port 5000 to the primary\n"
                       "and port 5001 to the standbys. Its health checks need pg_ha.http_port on every server.",
        .usage = {"[-d CONNINFO] [--https] >/etc/haproxy/haproxy.cfg"},
        .exit_status = "0 success, 1 a member has no HTTP port, 3 no member reachable,\n"
                       "4 invalid command line.",
    });
    return with_members(run_haproxy, haproxy, conninfo);
}

} // namespace pg_ha::cli
