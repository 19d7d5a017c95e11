// SPDX-License-Identifier: PostgreSQL
//
// The node worker's work on a follower (driver/following.hpp), in place of the core. In each turn it looks at its own
// server and at the source, opens the WAL gate to one server, and reports to the other followers.
//
// The fence is armed and there is no lease, so no commit is acknowledged. Only a request of pg_hactl promotes the
// server, and no restart continues that promotion.
#pragma once

#include "driver/following.hpp"
#include "driver/replay_delay.hpp"
#include "net/member_request.hpp"
#include "net/runtime.hpp"
#include "probes/upstream_probe.hpp"
#include "promotion.hpp"
#include "shared/shmem.hpp"
#include "walreceiver_waker.hpp"

#include <map>
#include <set>
#include <utility>

namespace pg_ha {

class FollowerNode {
public:
    // Opens the port. Throws std::runtime_error.
    explicit FollowerNode(Runtime &runtime);

    enum class Outcome : std::uint8_t {
        continues,
        promoted,     // PostgreSQL is writable, and has to start the cluster
        found_primary // another follower has done that
    };
    Outcome work(Instant now);
    [[nodiscard]] Instant next_turn() const { return next_turn_; }

    // Not empty if the server has to restart in place, for a rejoin or for higher limits.
    [[nodiscard]] const std::string &restart_reason() const { return restart_reason_; }

    void reload();
    void link_up(NodeId peer);
    void peer_gone(NodeId peer);
    void hear(const Message &message);
    MemberReply answer(const MemberRequest &request);

    // Whether the status is due, and the status (following_status.cpp).
    bool take_changed() { return std::exchange(has_changed_, false); }
    void publish(Snapshot *out) const;

private:
    struct Other {
        Follower report;
        Instant heard = long_ago;
    };
    struct Target {
        std::string name;
        Endpoint server;
        std::string login;
        const Follower *follower = nullptr; // null for a host of the source
        UpstreamAnswer answer{};

        // It is the source's primary, or streams from that.
        [[nodiscard]] bool is_authority() const;
    };

    static std::string in_state_directory(const char *name);
    void observe(Instant now);
    std::optional<Target> look_at_source(Instant now);
    void steer(Instant now);
    void approach(const Target &target, const std::optional<Target> &source, Instant now);
    void open_gate(const Target &target);
    void close_gate();
    [[nodiscard]] bool has_turn_to_rejoin(Instant now) const;
    void rejoin(const Target &target, const std::optional<Target> &source, WalRelation relation);
    void take_higher_limits();
    void report(Instant now);
    void store_followers();
    MemberReply begin_promotion(const MemberRequest &request);
    void continue_promotion(Instant now);
    bool is_quiet(const std::string &address, const UpstreamAnswer &answer, Instant now);
    [[nodiscard]] std::vector<Follower> site() const;
    [[nodiscard]] bool site_streams() const;

    Runtime &runtime_;
    Source source_;
    Credentials credentials_;
    Follower self_;
    LocalState local_;
    std::map<std::string, Other> others_;
    std::set<NodeId> links_;
    std::map<std::string, UpstreamProbe> probes_; // by address
    std::vector<SourceHost> source_hosts_;
    WalreceiverWaker waker_;
    ReplayDelay delay_;
    Promotion promotion_;

    // This server's report when its promotion was first requested.
    std::optional<Follower> before_promotion_;

    // The last report that was sent, and the problem that was logged.
    Follower reported_;
    std::string logged_;

    std::string restart_reason_;

    // Where an upstream server had no WAL for this one.
    Position lacks_wal_at_;

    Instant started_;
    Instant opened_ = long_ago;
    Instant moved_ = long_ago;         // this server's WAL has grown
    Instant site_streamed_ = long_ago; // from the source's primary
    Instant stream_began_ = never;
    Instant report_due_ = long_ago;
    Instant last_turn_ = never;
    Instant next_turn_ = long_ago;

    // The source's primary has lost WAL of its own timeline, so it will write other WAL at this server's positions.
    bool source_went_back_ = false;

    // An operator has allowed a rewind or a re-clone.
    bool may_replace_data_ = false;

    // The hosts of the source that may have been promoted when the stream ended.
    std::set<std::string> unsettled_;

    // A requested promotion waits for the other followers to yield. A forced one needs only those that are alive.
    bool awaits_others_ = false;
    bool is_forced_ = false;

    bool has_found_primary_ = false;
    bool has_changed_ = true;
};

} // namespace pg_ha
