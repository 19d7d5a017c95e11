// SPDX-License-Identifier: PostgreSQL
//
// A witness of one cluster: core and driver with the network and a state file, and nothing where
// other members have PostgreSQL.  It votes, remembers the vote and the configuration, and passes on
// what it hears; it never stands, and never counts for a commit.
//
// Each has a thread of its own, so that one cluster's slow disk or broken invariant is not
// another's.  Only request_stop() and reload() may be called from outside of it.
#pragma once

#include "settings_file.hpp"

#include "driver/driver.hpp"
#include "driver/no_postgres.hpp"
#include "driver/state_file.hpp"
#include "net/credential_keeper.hpp"
#include "net/disk_thread.hpp"
#include "net/runtime.hpp"
#include "os/descriptor.hpp"

#include <mutex>
#include <optional>

namespace pg_ha {

class Witness {
public:
    // Reads the secret, takes the state directory and opens the port.  Throws std::runtime_error
    // with what is wrong and a hint.
    explicit Witness(WitnessSettings settings);

    void run(); // until request_stop(); throws what ends it early
    void request_stop();
    void reload(const WitnessSettings &fresh);
    const WitnessSettings &settings() const { return settings_; }

private:
    NetCallbacks callbacks();
    NetOptions net_options() const;
    void open_network();
    void keep_network_current();
    void take_requests();
    void reload_credentials();
    void wait_once();
    void wake() const;

    WitnessSettings settings_;
    std::string source_;
    CredentialKeeper keeper_;
    Credentials credentials_;
    StateFile file_;
    DurableState state_;
    NoPostgres postgres_;
    Runtime runtime_;
    DiskThread disk_{runtime_};
    std::optional<Driver> driver_;
    NodeId opened_as_ = NodeId::none;

    Fd wake_fd_;
    std::mutex requests_;
    bool stop_ = false;
    std::optional<WitnessSettings> fresh_;
    bool stopping_ = false;
};

// Everything that can be looked at without disturbing a witness that runs: secret and state.
// Throws as the constructor does; returns one line about what was found.
std::string check_witness(const WitnessSettings &settings);

} // namespace pg_ha
