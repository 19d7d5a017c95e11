// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl: the cluster from the command line.  Every subcommand is short-lived and talks libpq; nothing
// here decides anything about the cluster.
//
// Exit status: 0 done (status: healthy), 1 failed (status: degraded), 2 no primary, 3 no server could be
// asked, 4 wrong command line.
#include "command_line.hpp"
#include "cli/host/local_server.hpp"

#include "os/process.hpp"

#include <cstdlib>
#include <iostream>

namespace {

using namespace pg_ha;
using namespace pg_ha::cli;

// Nothing is said of where to ask, so it is the server on this host.
template <typename Options> const Options &here(const Options &options) {
    if (options.conninfo.text().empty())
        work_as_local_user();
    return options;
}

int run(const Command &command) {
    if (const auto *help = std::get_if<HelpText>(&command)) {
        std::cout << help->text;
        return exit_done;
    }
    os::listen_for_stop();
    if (const auto *create = std::get_if<CreateOptions>(&command))
        return run_create(*create);
    if (const auto *join = std::get_if<JoinOptions>(&command))
        return run_join(*join);
    if (const auto *container = std::get_if<ContainerOptions>(&command))
        return run_container(*container);
    if (const auto *invite = std::get_if<InviteOptions>(&command))
        return run_invite(*invite);
    if (const auto *clone = std::get_if<CloneOptions>(&command))
        return run_clone(*clone);
    if (const auto *diverged = std::get_if<DivergedOptions>(&command))
        return run_diverged(*diverged);
    if (const auto *doctor = std::get_if<DoctorOptions>(&command))
        return run_doctor(*doctor);
    if (const auto *drill = std::get_if<DrillOptions>(&command))
        return run_drill(*drill);
    if (const auto *order = std::get_if<OrderOptions>(&command))
        return run_order(here(*order));
    if (const auto *site = std::get_if<SiteOptions>(&command))
        return run_site(*site);
    if (const auto *rolling = std::get_if<RollingOptions>(&command))
        return run_rolling(*rolling);
    if (const auto *haproxy = std::get_if<HaproxyOptions>(&command))
        return run_haproxy(here(*haproxy));
    if (const auto *uri = std::get_if<UriOptions>(&command))
        return run_uri(here(*uri));
    if (const auto *events = std::get_if<EventsOptions>(&command))
        return run_events(here(*events));
    if (const auto *observed = std::get_if<ObservedOptions>(&command))
        return run_observed(*observed);
    const auto &status = std::get<StatusCommand>(command);
    return status.mode == StatusMode::watch ? run_watch(here(status.options)) : run_status(here(status.options));
}

} // namespace

int main(int argc, char **argv) {
    if (const char *language = std::getenv("LC_ALL"))
        ::setenv("LANG", language, 1); // a new server's
    ::setenv("LC_ALL", "C", 1);        // the texts of the programs that we run are read
    try {
        return run(parse_command_line({argv + 1, argv + argc}));
    } catch (const Failure &failure) {
        std::cerr << "pg_hactl: error: " << failure.what() << "\n";
        if (!failure.hint().empty())
            std::cerr << "HINT:  " << failure.hint() << "\n";
        return failure.status();
    } catch (const os::Stopped &) {
        std::cerr << "pg_hactl: error: interrupted\n";
        return exit_failed;
    } catch (const std::exception &error) {
        std::cerr << "pg_hactl: error: " << error.what() << "\n";
        return exit_failed;
    }
}
