// SPDX-License-Identifier: PostgreSQL
//
// What a node does while it waits for its disk, and so takes no step. It repeats its heartbeat. A primary renews its
// lease, and a standby answers its primary. A slow disk thus causes no failover.
//
// It must never send what is not on disk (I2), and never start a lease or a vote hold-off. It only extends those that
// hold both before and after the write, because the write may fail. It ends at the first sign of a change, and after
// keepalive_timeout, so that a member whose disk hangs becomes unreachable.
#pragma once

#include "event.hpp"

#include <optional>

namespace pg_ha {

struct Contact;
struct Office;
struct Peers;
struct Promise;

inline constexpr Duration keepalive_timeout = std::chrono::seconds(10);

// The pointers lead into the Node, which must take no step while its Keepalive is in use.
class Keepalive {
public:
    struct Member {
        const DurableState *stored;
        const DurableState *next;
        Peers *peers;
        Heartbeat heartbeat;
        Duration interval;
    };

    struct Primary {
        Office *office;
        Contact *contact;
        Duration lease;
        Duration asked_hold_off;
        bool renews_lease;
    };

    struct Standby {
        // The second one replaces the first if the write fails.
        Promise *promise;
        Promise *promise_on_failure;

        // No lease that the state file may contain afterwards is shorter.
        Duration longest_hold_off;
    };

    // One that does nothing.
    Keepalive() = default;

    Keepalive(Member member, std::optional<Primary> primary, std::optional<Standby> standby, Instant now);

    // The node must get each event afterwards as well.
    Outputs step(const Event &event, Instant now);

    // When a Tick is wanted. `never` once it has ended.
    Instant next_deadline() const { return round_due_; }

private:
    bool ends_with(const Event &event) const;
    bool is_from_known_run(const Message &message) const;
    MemberReport fresh_report();
    void send_round(Instant now, Outputs &out);
    void count_reply(NodeId from, const HeartbeatReply &reply, Instant now);
    void renew_lease(Instant now, Outputs &out) const;
    void answer_primary(const Message &message, const Heartbeat &heartbeat, Instant now, Outputs &out);

    Member member_{};
    std::optional<Primary> primary_;
    std::optional<Standby> standby_;
    Instant began_ = long_ago;
    Instant round_due_ = never;
};

} // namespace pg_ha
