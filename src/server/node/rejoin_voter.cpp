// SPDX-License-Identifier: PostgreSQL
//
// During a rewind or a re-clone the server has no workers. This child of the postmaster then runs the protocol in the
// node worker's place, so the member still renews the primary's lease and votes. It has no shared memory, and touches
// only the state file and pg_ha.echo. The state file's lock keeps it and a node worker apart.
//
// It must never vote under an identity that the node worker would not use, and never creates one.
#include "rejoin_voter.hpp"

#include "core/invariants.hpp"
#include "core/node_rejoin.hpp"
#include "driver/driver.hpp"
#include "driver/no_postgres.hpp"
#include "driver/rejoin_journal.hpp"
#include "identity.hpp"
#include "machine.hpp"
#include "net/disk_thread.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "miscadmin.h"
#include "utils/ps_status.h"
}

#include <optional>
#include <stdexcept>
#include <syslog.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long voter_retry_us = 1000000;

// ereport below ERROR returns.
void log_as_voter(const std::string &line) { ereport(LOG, (errmsg("pg_ha: during the rejoin: %s", line.c_str()))); }

// Empty if the state is that of the member that requested the rejoin.
std::string why_no_vote(const StateFile &file, const RejoinJournal &journal, const Settings &settings) {
    if (file.condition() != StateCondition::valid)
        return std::string("its state is not usable: ") + describe(file.condition());
    const DurableState &state = file.loaded();
    if (state.self != journal.self || state.node_name != settings.node_name)
        return "its identity has changed since the rejoin began";
    if (const std::string why = why_foreign(state, settings.cluster, settings.system_identifier); !why.empty())
        return "its state is not usable: " + why;
    return why_elsewhere(state, settings);
}

NetCallbacks voter_callbacks(std::optional<Driver> &driver) {
    const auto handle = [&driver](const Event &event) {
        if (driver)
            driver->handle(event);
    };
    NetCallbacks calls;
    calls.received = [handle](Message &&message) { handle(Received{std::move(message)}); };
    calls.link_up = [handle](NodeId peer, const std::string & /*name*/) { handle(LinkUp{peer}); };
    calls.peer_gone = [handle](NodeId peer) { handle(PeerGone{peer}); };
    calls.log = [](NetLogLevel level, const std::string &line) {
        if (level != NetLogLevel::debug)
            log_as_voter(line);
    };
    return calls;
}

// Throws the reason if this member cannot vote. Returns if the cluster has voided its identity.
void vote_during_rejoin() {
    const RejoinJournal journal = read_rejoin_journal(state_directory());
    const Credentials credentials = read_credentials(credential_files());
    const Settings settings = make_settings(credentials.secret, journal.system_identifier);
    StateFile file(state_directory(), echo_file_name);
    if (const std::string why = why_no_vote(file, journal, settings); !why.empty())
        throw std::runtime_error(why);

    DurableState state = file.loaded();
    const LocalState local = rejoining_state(journal.own.timeline, rejoin_vouches_from(journal, state.term));
    NoPostgres postgres(local, log_as_voter);
    std::optional<Driver> driver;
    Runtime runtime(voter_callbacks(driver));
    runtime.open(make_net_options(credentials, settings, state.self));
    if (!begin_run(state, file))
        throw std::runtime_error("could not write the state file");
    DiskThread disk(runtime);
    driver.emplace(Ports{runtime, file, runtime, postgres, &disk}, settings, state, local, strong_random());
    driver->start();
    while (driver->durable().self == journal.self) {
        if (driver->next_deadline() <= runtime.now())
            driver->tick();
        runtime.arm(driver->next_deadline(), [] {});
        runtime.run_one();
        driver->wait_for_disk();
    }
}

} // namespace

void rejoin_voter_main() {
    closelog(); // syslog() would otherwise use its old descriptor
    close_range(3, ~0U, 0);
    emit_log_hook = nullptr;  // another library's hook may use shared memory
    IsUnderPostmaster = true; // or the process gets no title
    init_ps_display("pg_ha voter");
    set_invariant_handler([](const char *text) { throw std::logic_error(std::string("broken invariant: ") + text); });
    for (Failure logged{};; pg_usleep(voter_retry_us)) {
        const Failure failure = run_cpp(vote_during_rejoin);
        if (failure.failed && strcmp(failure.text, logged.text) != 0)
            ereport(LOG, (errmsg("pg_ha: this server does not vote during the rejoin: %s", failure.text)));
        logged = failure;
    }
}

} // namespace pg_ha
