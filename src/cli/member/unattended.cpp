// SPDX-License-Identifier: PostgreSQL
#include "unattended.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "clone_source.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::size_t name_length_max = 63;
constexpr int pause_seconds_max = 15;

// A seed may be a router, or a member that is cut off, so only the primary's own answer counts.
FoundCluster ask_seed(const Endpoint &seed, Conninfo login) {
    login.set_server(seed.host, std::to_string(seed.port));
    Session first(login, Session::Kind::brief);
    const std::string schema = first.required_schema();
    const Answer found = first.ask("SELECT host, port FROM " + schema + "ha_primary()");
    if (!found.get(0, "host"))
        throw Failure(first.server() + " knows of no primary", "", exit_no_primary);

    login.set_server(found.text(0, "host"), found.text(0, "port"));
    Session primary(login, Session::Kind::brief);
    if (primary.value("SELECT " + schema + "ha_is_primary()") != "t")
        throw Failure(primary.server() + " is no longer the primary", "", exit_no_primary);
    return {{found.text(0, "host"), static_cast<std::uint16_t>(number(found.text(0, "port")))},
            members_of(primary.ask("SELECT * FROM " + schema + "ha_members ORDER BY name"))};
}

std::string hint_for_seed(const Failure &failure) {
    if (failure.sqlstate() == sqlstate::invalid_password)
        return "The invitation is for another cluster, or the password has changed since. \"pg_hactl invite\" on a "
               "member prints a new one.";
    if (failure.sqlstate() == sqlstate::invalid_authorization)
        return "Admit this host's network on all members: pg_hactl config set --hba 'host replication,postgres ROLE "
               "NETWORK scram-sha-256'.";
    return "";
}

} // namespace

FoundCluster find_cluster(const std::vector<Endpoint> &seeds, Conninfo login) {
    login.remove("dbname");
    std::string answers;
    std::string hint;
    ExitStatus status = exit_unreachable;
    for (const Endpoint &seed : seeds) {
        os::leave_if_stopped();
        try {
            return ask_seed(seed, login);
        } catch (const Failure &failure) {
            const std::string text = failure.what();
            answers += "\n  " + text.substr(0, text.find('\n'));
            if (hint.empty())
                hint = hint_for_seed(failure);
            status = std::min(status, failure.status());
        }
    }
    throw Failure("no primary was found:" + answers, hint, status);
}

std::string free_name(const std::string &wanted, const Endpoint &peer, const std::vector<MemberInfo> &members) {
    std::string name = wanted;
    for (int count = 2;; count++) {
        const auto namesake = std::ranges::find(members, name, &MemberInfo::name);
        if (namesake == members.end() || namesake->peer == peer || (name == wanted && !namesake->gone))
            return name;
        const std::string suffix = "-" + std::to_string(count);
        name = wanted.substr(0, name_length_max - suffix.size()) + suffix;
    }
}

void repeat_until_done(std::chrono::seconds timeout, const std::function<void()> &attempt) {
    using Clock = std::chrono::steady_clock;
    const Clock::time_point end = timeout.count() == 0 ? Clock::time_point::max() : Clock::now() + timeout;
    std::string reported;
    for (int pause = 1;; pause = std::min(pause + 1, pause_seconds_max)) {
        try {
            return attempt();
        } catch (const Failure &failure) {
            if (failure.status() == exit_misused || Clock::now() >= end)
                throw;
            const std::string text = failure.what() + (failure.hint().empty() ? "" : "\nHINT:  " + failure.hint());
            if (text != reported)
                std::cerr << "waiting: " << text << "\n";
            reported = text;
        }
        (void)poll_until(std::chrono::seconds(pause), [end] { return Clock::now() >= end; });
    }
}

} // namespace pg_ha::cli
