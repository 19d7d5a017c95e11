// SPDX-License-Identifier: PostgreSQL
#include "old_site.hpp"

#include "cli/cluster/followers.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/member/follow.hpp"
#include "cli/procedure/procedure.hpp"
#include "client/wait.hpp"
#include "driver/following_text.hpp"
#include "os/descriptor.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <ranges>
#include <sys/mman.h>
#include <unistd.h>

namespace pg_ha::cli {

// The login is on standard input, because other users can see a command line.
struct SiteStep {
    std::string name;

    [[nodiscard]] bool only_checks() const { return name == "check" || name == "look"; }
    static void keys(auto &self, auto &key) { key.required("name", self.name); }
};

namespace {

constexpr std::size_t login_bytes_max = 16384;

OldServer look_at_old_server(const LocalServer &server) {
    OldServer found{server.setting("pg_ha.node_name").value_or(""), {}, ""};
    const std::optional<HostMember> member = find_host_member(server);
    if (!member && !follows(server))
        throw Failure(server.name() + " is not a member of a cluster of pg_ha",
                      "Stop all servers of the source, and run this command without --switchover.");
    if (!member)
        return found;
    for (const Member &each : member->members())
        if (each.kind == MemberKind::data)
            found.members.push_back(each.name);
    found.is_paused = member->state.configuration.paused;
    if (!is_running(server) || follows(server))
        return found;
    Session session = superuser_session(server);
    found.is_primary = session.value("SELECT " + session.required_schema() + "ha_is_primary()") == "t";
    found.slots = session.value("SELECT pg_catalog.string_agg(slot_name, ', ') FROM"
                                " pg_catalog.pg_replication_slots WHERE NOT temporary AND NOT slot_name ^@ 'pg_ha_'");
    return found;
}

OldServer take_site_step(const LocalServer &server, const SiteStep &step) {
    OldServer found = look_at_old_server(server);
    FollowOptions options;
    options.source = Conninfo(os::read_limited(STDIN_FILENO, "standard input", login_bytes_max));
    if (const std::optional<Source> source = read_source(server.state_directory() + source_file)) {
        const std::vector<std::string> callers = os::split(options.source.get("host"), ',');
        found.is_follower = true;
        if (std::ranges::find_first_of(source->hosts, callers, {}, &Endpoint::host) == source->hosts.end())
            throw Failure("it follows another site: " + address_text(source->hosts.front()),
                          "Run \"pg_hactl follow\" here with the servers of that site.");
    }
    options.is_confirmed = options.accepts_unlisted_standbys = true; // OldSite::check() has the members
    options.checks_address = false;
    options.dry_run = step.name == "check";
    options.leaves_stopped = step.name == "stop";
    options.awaits_stream = step.name == "stream";
    if ((step.name == "pause" || step.name == "stop") && !found.is_primary)
        throw Failure("it is no longer the primary", "Run the same command again.");
    if (step.name == "pause") {
        Session session = superuser_session(server);
        warn_of_unlogged_tables(session);
        session.value("SELECT " + session.required_schema() + "ha_pause()");
    }
    if (step.name == "pause" || step.name == "stop")
        write_out(server);
    if (step.name != "pause" && step.name != "look")
        run_follow(server, options);
    return found;
}

StepService site_service() { return step_service("promote step", take_site_step); }

} // namespace

OldSite::OldSite(const LocalServer &here, std::vector<Endpoint> hosts, Conninfo login, const std::string &command)
    : remote_(site_service(), here, "", command, here.debian.empty() ? here.directory : ""), hosts_(std::move(hosts)),
      login_(std::move(login)) {}

OldServer OldSite::take(const Endpoint &host, const std::string &step) const try {
    const Fd input(::memfd_create("login", MFD_CLOEXEC));
    if (!write_at(input.get(), login_.text(), 0))
        fail("write", "a file in memory");
    return remote_.take<OldServer>({host.host, host.host, std::to_string(host.port)}, SiteStep{step}, input.get());
} catch (const Failure &failure) {
    if (failure.status() != exit_unreachable)
        throw;
    throw Failure(failure.what(),
                  "Each host of the source needs this release of pg_ha, and a login by ssh; --command changes that.",
                  exit_unreachable);
}

void OldSite::take_on_all(const std::string &step) {
    std::vector<std::string> addresses;
    for (const Endpoint &host : hosts_)
        found_[addresses.emplace_back(address_text(host))];
    auto results = on_all_hosts(addresses, [&](const std::string &address) {
        found_.at(address) = take(*std::ranges::find(hosts_, address, address_text), step);
    });
    Refusals failures;
    for (std::future<void> &result : results | std::views::values)
        failures.check([&result] { result.get(); });
    failures.raise();
}

void OldSite::check() {
    take_on_all("check");
    for (const OldServer &server : found_ | std::views::values)
        for (const std::string &member : server.members)
            if (!std::ranges::contains(found_ | std::views::values, member, &OldServer::name))
                throw Failure("the source's member \"" + member + "\" is not among the hosts that this site follows",
                              "Run \"pg_hactl follow\" here with all servers of the source. If that member is lost, "
                              "remove it there first.");
}

std::optional<std::pair<Endpoint, OldServer>> OldSite::primary() const {
    for (const Endpoint &host : hosts_)
        if (const OldServer &server = found_.at(address_text(host)); server.is_primary)
            return std::pair(host, server);
    return std::nullopt;
}

bool OldSite::has_begun() const {
    const auto servers = found_ | std::views::values;
    return std::ranges::any_of(servers, &OldServer::is_follower) || std::ranges::all_of(servers, &OldServer::is_paused);
}

void OldSite::pause() {
    take(primary().value().first, "pause");
    const auto obstacle = [this]() -> std::string {
        take_on_all("look");
        for (const OldServer &server : found_ | std::views::values)
            if (!server.is_paused && !server.members.empty())
                return server.name + " has not stored the pause";
        return primary() ? "" : "the source has no primary";
    };
    wait_for_none(obstacle, {std::chrono::seconds(20), "Run the same command again, or \"pg_hactl resume\" there."});
}

void OldSite::stop_primary() { take(primary().value().first, "stop"); }

void OldSite::follow(bool awaits_stream) { take_on_all(awaits_stream ? "stream" : "follow"); }

Action promote_step_command(CommandLine &line) {
    return step_command(line, site_service(), "pg_hactl promote --switchover runs this on each host of the source.");
}

} // namespace pg_ha::cli
