// SPDX-License-Identifier: PostgreSQL
#include "followers.hpp"

#include "cli/host/host_member.hpp"
#include "cli/output/json.hpp"
#include "cli/output/table.hpp"
#include "driver/following_text.hpp"
#include "os/strings.hpp"

#include <ranges>

namespace pg_ha::cli {

namespace {

const char *health_of_site(const SiteReport &site) { return site.problems.empty() ? "healthy" : "degraded"; }

} // namespace

IsFollower::IsFollower(const std::string &server, SiteReport site)
    : Failure(server + " follows another site, and is not a member of a cluster yet",
              R"("pg_hactl status" shows the following site, and "pg_hactl promote" makes it a cluster.)"),
      report(std::move(site)) {}

std::optional<SiteReport> site_report(Session &server) {
    const std::optional<Answer> shown = server.try_ask(std::string("SHOW ") + following_setting);
    return shown ? parse_record<SiteReport>(shown->text(0, following_setting)) : std::nullopt;
}

bool follows(const LocalServer &server) { return os::exists(server.state_directory() + source_file); }

Credentials site_credentials(const LocalServer &server) {
    return HostMember{server, server.state_directory(), {}}.credentials();
}

void request_of(const Follower &follower, const Credentials &site, RequestKind kind, const std::string &value) {
    const MemberReply reply = send_request(site, follower.peer, {kind, follower.name, value});
    if (reply.status != ReplyStatus::done)
        throw Failure(follower.name + " has refused the request: " + reply.text, "Run the same command again.");
}

std::string format_site(const SiteReport &site) {
    const auto hosts = site.source | std::views::transform(&SourceHost::address) | std::views::transform(address_text);
    std::string text = std::string(health_of_site(site)) + ": this site follows " +
                       (hosts.empty() ? "another" : os::join(hosts, ", ") + " (asked " + site.asked + ")") + "\n";
    for (const std::string &problem : site.problems)
        text += "  ! " + problem + "\n";
    const Lsn end = end_of_source(site.servers);
    const auto lag_of = [end](Lsn own) {
        return end == Lsn::none || own == Lsn::none ? "" : format_bytes(raw(end) - raw(std::min(own, end)));
    };
    std::vector<std::vector<std::string>> rows = {
        {"NAME", "ADDRESS", "LIVENESS", "STREAMS FROM", "TIMELINE", "LSN", "RECEIVE LAG", "REPLAY LAG"}};
    for (const Follower &each : site.servers) {
        auto &row = rows.emplace_back(std::vector<std::string>{each.name, address_text(each.postgres), "unreachable"});
        if (each.is_alive)
            row = {row[0],
                   row[1],
                   "alive",
                   each.is_streaming ? each.upstream : "",
                   std::to_string(raw(each.position.timeline)),
                   to_string(each.position.lsn),
                   lag_of(each.position.lsn),
                   lag_of(each.replayed)};
    }
    return site.servers.empty() ? text : text + "\n" + format_table(rows);
}

std::string format_site_json(const SiteReport &site) {
    return json_line({{"health", health_of_site(site)},
                      {"asked", site.asked},
                      {"problems", site.problems},
                      {"following", json_from_server(record_text(site))}});
}

Conninfo without_hosts(Conninfo login) {
    for (const char *keyword : {"host", "port", "password", "passfile", "target_session_attrs", "load_balance_hosts",
                                "application_name", "replication", "dbname"})
        login.remove(keyword);
    return login;
}

std::optional<PasswordFile> source_password(const LocalServer &server) {
    return parse_password_file(os::read_text(server.state_directory() + source_password_file));
}

Conninfo login_with_password(const std::string &login, const std::vector<Endpoint> &hosts,
                             const std::optional<PasswordFile> &file) {
    Conninfo result = without_hosts(Conninfo(login));
    const auto ports = hosts | std::views::transform([](const Endpoint &host) { return std::to_string(host.port); });
    result.set_server(os::join(hosts | std::views::transform(&Endpoint::host), ","), os::join(ports, ","));
    if (!file)
        throw Failure("the file with the source's password is missing or damaged", "Run \"pg_hactl follow\" again.");
    result.set("password", file->passwords.front());
    return result;
}

} // namespace pg_ha::cli
