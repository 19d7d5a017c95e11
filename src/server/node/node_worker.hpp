// SPDX-License-Identifier: PostgreSQL
//
// The node worker: one thread that runs core and driver inside PostgreSQL.  See node_worker.cpp.
#pragma once

#include "driver/driver.hpp"
#include "driver/cluster_watch.hpp"
#include "driver/lag_meter.hpp"
#include "configuration_files.hpp"
#include "control.hpp"
#include "desk.hpp"
#include "following.hpp"
#include "identity.hpp"
#include "net/credential_keeper.hpp"
#include "net/disk_thread.hpp"
#include "net/runtime.hpp"
#include "shared/drain.hpp"
#include "shared/wake_sources.hpp"
#include "switchover_relay.hpp"

#include "shared/shmem.hpp"

#include <bitset>
#include <memory>
#include <optional>

namespace pg_ha {

PrimarySeen last_primary(); // node_events.cpp

class NodeWorker {
public:
    explicit NodeWorker(const WakeSources &sources);
    int run(); // exit status

private:
    static constexpr Duration retry_every = std::chrono::seconds(1);

    // What exists only while this server takes part in a cluster; in order of construction.
    struct Membership {
        explicit Membership(const Credentials &credentials);
        Credentials credentials;
        Settings settings;
        StateFile file;
        Identity identity;
        ServerControl control;
        ClusterWatch watch;
        ConfigurationFiles files;
        SwitchoverRelay switchovers;
        std::optional<DiskThread> disk;
        std::optional<Driver> driver;
        std::string peers;               // pg_ha.peers as the network knows it
        NodeId opened_as = NodeId::none; // the identity it shows there
    };

    void wait_once();
    void work();
    void reload();
    void reload_credentials();
    void keep_network_current();
    bool must_skip_shutdown_checkpoint();
    void shut_down(bool clean);
    void hand_over_if_useless();
    void stop_at_once_if_lonely();
    bool must_not_demote();
    void demote_if_asked();
    void rejoin_if_asked();
    std::string request_reinit(); // returns why it is refused, or nothing
    [[noreturn]] void restart_in_place();
    std::string why_replay_is_stuck(); // replay_restart.cpp
    void restart_if_replay_is_stuck();
    std::string restart_if_limits_are_low(); // limits_restart.cpp
    bool waits_for_drain(Drained sessions);
    void write_status();
    // checkpoints.cpp
    void hurry_checkpoints(const Status &status);
    static bool awaits_restartpoint(const Rejoin &rewind, Duration waited);
    // node_events.cpp
    Note note_now(const char *code, const std::string &text);
    void take_manager_notes();
    void raise_alarm(const std::string &alarm);
    void report_rejoin();
    void tell_new_primary(const Change &change);
    void tell_health();
    void tell_verdict(Instant now);
    void tell_changes(Instant now);
    MemberReply answer_member_request(const MemberRequest &request); // member_requests.cpp
    void look_for_missing_wal();                                     // missing_wal.cpp
    // operator.cpp
    void answer_operator();
    void answer(uint32 request, const Command &command);
    void answer_successor(uint32 request, NodeId target);
    void answer_failover(uint32 request, bool accepted);
    void answer_rejoin(uint32 request, bool accepted);
    void answer_reinit(uint32 request);

    // node_startup.cpp
    std::string why_passive() const;
    void try_to_start();
    void start_membership();
    void stay_passive(const std::string &why);
    void finish_bootstrap();
    void start_following();
    void follow();

    NetCallbacks callbacks();
    Driver *driver() { return membership_ && membership_->driver ? &*membership_->driver : nullptr; }

    WakeSources sources_;
    Runtime runtime_;
    std::unique_ptr<Membership> membership_;
    std::unique_ptr<FollowerNode> following_;
    std::unique_ptr<Snapshot> snapshot_;
    std::string passive_reason_;
    Instant status_due_{};
    Instant retry_due_{};
    Instant rejoin_due_ = never; // an attempt that has to wait
    Instant rejoin_wanted_since_ = never;
    Instant reinit_due_ = never; // the restart for a re-clone that an operator has requested
    std::string failed_primary_; // until it is back
    CredentialKeeper keeper_;
    // A standby that its primary cannot send the next WAL: where, since when, and what follows.
    Position stuck_at_;
    Instant stuck_since_ = never;
    std::uint32_t stuck_refusals_ = 0; // when it began
    bool new_copy_ = false;            // it was re-cloned, and has not caught up since
    std::optional<Rejoin> clone_;      // what it does about it
    std::string clone_because_;
    Duration stale_copy_pause_{};   // before a new copy is cloned again
    Instant blocked_since_ = never; // recovery waits for a page that may not come for long
    std::string replay_problem_;    // for people; empty: none
    Instant limits_low_since_ = never;
    RecoveryParameters limits_requested_{};
    Instant stopping_since_ = never;
    int64 drain_start_ = 0; // TimestampTz
    bool owns_drain_ = false;
    Instant lonely_since_ = never;
    Instant hand_over_due_{};   // not tried again before
    bool manager_seen_ = false; // before that the postmaster is not to be disturbed: early_workers.cpp
    Instant armed_for_ = never;
    uint32 bootstrap_ = 0; // the request of ha_bootstrap() that is under way; 0: none
    Instant bootstrap_deadline_ = never;
    Instant demotion_since_ = never; // asked for, but it has to wait
    bool demotion_refused_ = false;  // and the log says why
    std::string alarm_;              // as the log has it
    Instant refused_due_{};
    LagMeter lag_meter_;
    Instant degraded_since_ = never;
    std::optional<bool> reported_healthy_; // nothing: no verdict has been reported since this server became the primary
    std::bitset<ha_checks_max> troubles_;  // told as such
    bool postmaster_died_ = false;
    bool woken_ = true; // by latch or signal: look at PostgreSQL again
};

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_node_main(Datum argument);
