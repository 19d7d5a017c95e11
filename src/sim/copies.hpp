// SPDX-License-Identifier: PostgreSQL
//
// S14: a commit that is answered is on as many disks as the servers that live allow, at the most on a majority of
// those that vote.  S15: and in two zones, if a server of another zone than the primary's could have it.  S17: and by default on two
// disks if three servers vote, whoever lives.
//
// Which servers those are is decided here by what is true of machines, processes, wires and WAL, never by what the core
// thinks of them.  A server counts once it could have followed the primary for a while: that is the time it has to
// catch up.  A change of the primary gives nobody new time.
#pragma once

#include "options.hpp"
#include "participants.hpp"
#include "wal.hpp"

namespace pg_ha::sim {

class Host;
class World;

class Copies final : public CopyObserver {
public:
    explicit Copies(World &world) : world_(world) {}
    void look(Host &host) override;                   // several times per heartbeat
    void delayed(int from, int to, Time in) override; // a packet, and with it all that follow
    void interrupted(Host &host) override;            // its server was started, or fenced, perhaps between two looks
    void wal_put_back(Host &host) override;
    void gets_further(Host &host, Time in, Time waited) override; // with the piece of WAL that is on its way to it
    void last_check(Host &primary, std::uint64_t commit) override;
    bool full_disks_keep_record(Host &primary) const override; // those who answer it are a majority only with a voter that cannot save
    bool lacks_needed_standby(Host &primary) const override;   // the default of min_sync_standbys makes commits wait, rightly

private:
    bool runs(Host &host) const;
    bool linked(const Host &a, const Host &b) const;
    bool could_follow(Host &host, Host &primary) const;
    bool follows_well(Host &host, Host &primary) const;
    bool works_off_backlog(Host &host, Host &primary);
    bool failed_to_enter(Host &host, Host *primary);
    bool voted(const Host &host, const Configuration &record) const;
    Time time_to_catch_up(const Host &host) const;
    int settled(int voters);
    bool elsewhere(const Host &host, const Host &primary) const;

    struct Mark { // where the primary's WAL ended then; the next is set when the standby is there
        std::uint64_t lsn = 0;
        Time at = 0;
    };

    World &world_;
    std::array<Mark, hosts_max> marks_{};
    Time apart_[hosts_max][hosts_max] = {}; // when two hosts were last found unable to speak and stream to each other
    Time hung_[hosts_max][hosts_max] = {};  // ... because of the network that carries their WAL
    std::array<Time, hosts_max> unwell_{};  // when a host was last found unable to follow the primary of that moment
    std::array<BranchId, hosts_max> led_{}; // and who that was
    std::array<int, hosts_max> outages_{};
    std::array<bool, hosts_max> able_{};          // to follow, member or not
    std::array<bool, hosts_max> entering_{};      // commits wait for it, and the record does not name it yet
    std::array<Time, hosts_max> stalled_until_{}; // by its disk
    std::array<Time, hosts_max> put_back_{};
    int voters_ = 0, fewest_voters_ = 0; // servers that vote, by the record; the fewest of late
    Time voters_changed_ = 0;
};

} // namespace pg_ha::sim
