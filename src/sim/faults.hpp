// SPDX-License-Identifier: PostgreSQL
//
// Bad luck: each kind of fault comes on its own clock, with the rate that the seed drew.  Faults know
// nothing of the protocol; they only never destroy more identities than a cluster can lose (a majority
// of lost state directories is beyond any promise).
#pragma once

#include "options.hpp"
#include "participants.hpp"
#include "postgres_fake.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace pg_ha {
class Driver;
}

namespace pg_ha::sim {

class Host;
class World;

class Faults final : public FaultSource {
public:
    explicit Faults(World &world);

    void begin() override;
    void end() override;                                              // heal everything; what is down is started
    void restart_later(Host &host) override;                          // after a drawn time
    void power_off(Host &host) override;                              // and restarts it later
    void memory_lost(const Host &restarted) override;                 // its worker starts and knows nothing of the others' runs
    bool overtakes(Host &host, NodeId identity, Heard copy) override; // then it is taken away

private:
    struct Cut {
        std::int8_t from, to, plane;
    };

    struct Copy { // of the directories of a host, as they were at one time
        DurableState state;
        std::optional<Echo> echo;
        WalPoint wal;
        StandbyRule rule;
        bool wrote_last;
        WalFiles files;
        std::shared_ptr<Driver> memory{};    // of its worker
        std::uint64_t reported = UINT64_MAX; // with its memory: the number of its newest report
    };

    void next(Fault fault);
    void restore_copy();
    void strike(Fault fault);
    void strike_process(Fault fault, Host &host);
    void cut_streams(Host &host);
    void strike_network(Fault fault, Host &host);
    void strike_wal(Fault fault, Host &host);
    void strike_gray(Host &host); // gray.cpp
    void lose_state(Host &host);
    void tear_state(Host &host);
    void promote_by_hand(Host &host);
    void put_back(Fault fault, Host &host);
    Copy copy_of(Fault fault, Host &host) const;
    bool told(Fault fault, Host &host, const Copy &copy);
    bool remembered(const Host &host, NodeId identity, Heard copy);
    void stop_flow(int from, int to, Time duration, int planes);
    Host &victim();
    Time duration(); // around the lease, where it hurts
    void cut_until(Time end, const Cut &cut);

    World &world_;
    Random elsewhere_; // of its own: seeds without such copies stay what they were
    std::vector<Cut> cuts_;
    std::array<std::optional<Copy>, hosts_max> copies_;
};

} // namespace pg_ha::sim
