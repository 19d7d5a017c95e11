// SPDX-License-Identifier: PostgreSQL
#include "router_checks.hpp"

#include "routing/router_key.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

using SessionCounts = std::map<std::string, std::size_t>;

// Such as "listen (2), settings (1)".
std::string format_counts(const SessionCounts &counts) {
    std::string text;
    for (const auto &[name, count] : counts)
        text.append(text.empty() ? "" : ", ").append(name).append(" (").append(std::to_string(count)).append(")");
    return text;
}

bool accepts_routers(const ServerFacts &server) {
    const auto found = server.settings.find("pg_ha.routers");
    return found != server.settings.end() && found->second == "on";
}

// Empty for the derived key. Nothing if the role may not read the setting.
std::optional<std::string> key_file_of(const ServerFacts &server) {
    const auto found = server.settings.find("pg_ha.router_key_file");
    return found == server.settings.end() ? std::nullopt : std::optional(found->second);
}

// Paths may differ between hosts, and the members' role cannot read the files, so only the kind of key is compared.
void check_kind_of_key(const std::vector<ServerFacts> &servers, Report &report) {
    const auto with_file = std::ranges::find_if(
        servers, [](const ServerFacts &server) { return !key_file_of(server).value_or("").empty(); });
    if (with_file == servers.end())
        return;
    for (const ServerFacts &server : servers)
        if (key_file_of(server) == "")
            report.find("routers", server.name,
                        "pg_ha.router_key_file is set on " + with_file->name +
                            " but not here, so no router has the key of both",
                        "Set it on all members or on none, and reload.");
}

void note_unmovable(const ServerFacts &server, Report &report) {
    SessionCounts by_reason;
    for (const RoutedSession &session : server.routed.value_or(RoutedSessions{}))
        if (!session.can_move)
            by_reason[session.reason_code]++;
    if (!by_reason.empty())
        report.note("Routed sessions on " + server.name + " that cannot move to another server: " +
                    format_counts(by_reason) + ". ha_routed_sessions there lists them.");
}

} // namespace

void check_routers(const std::vector<ServerFacts> &servers, Report &report) {
    SessionCounts by_router;
    for (const ServerFacts &server : servers) {
        for (const RoutedSession &session : server.routed.value_or(RoutedSessions{}))
            by_router[session.router_address]++;
        note_unmovable(server, report);
    }
    report.look("routers", by_router.empty() ? "no member reports a routed session"
                                             : "sessions come through " + format_counts(by_router));
    for (const ServerFacts &server : servers)
        if (!by_router.empty() && !accepts_routers(server))
            report.find("routers", server.name, "it does not accept routers, whose clients would fail if it took over",
                        "Set pg_ha.routers = on there, and reload.");
    check_kind_of_key(servers, report);
}

void check_router_key(const ServerFacts &local, const std::string &data_directory, Report &report) {
    const std::string path = key_file_of(local).value_or("");
    if (path.empty())
        return;
    try {
        routing::read_key_file(path.starts_with('/') ? path : data_directory + "/" + path);
    } catch (const std::runtime_error &error) {
        report.find("routers", local.name, error.what(),
                    "Copy the routers' key to that file, for the server's user and with mode 0640 or less.");
    }
}

} // namespace pg_ha::cli
