// SPDX-License-Identifier: PostgreSQL
//
// The node worker's side of the readiness checks. It combines this member's report with what the other members send
// with their heartbeats.
//
// Must never report a difference that exists only because two members check at different times.
#pragma once

#include "core/status.hpp"
#include "driver/outside.hpp"
#include "shared/readiness_report.hpp"

namespace pg_ha {

class ReadinessWatch {
public:
    // Call it with every heartbeat.
    void update(const Status &status, Instant now);

    const std::vector<Finding> &findings() const { return findings_; }
    const SharedReadiness &for_peers() const { return for_peers_; }
    unsigned missing_slots() const { return missing_slots_; }

private:
    void count_refusals(const Status &status);
    void compare_with_primary(const Status &status);
    void compare_slots(const Status &status);
    bool has_weak_commits(Instant now);

    ReadinessReport report_{};
    std::string expired_certificate_;
    std::vector<Finding> findings_;
    SharedReadiness for_peers_;
    SharedReadiness of_primary_;
    std::string primary_name_;
    std::vector<std::uint32_t> logical_slots_, physical_slots_; // of the last primary
    unsigned missing_slots_ = 0;

    // The checks of this member and of the primary that first showed the current difference.
    struct Difference {
        std::uint32_t own_round, primary_round;
    };
    std::optional<Difference> difference_;

    std::uint64_t unprotected_commits_ = 0;
    Instant weak_until_{};
};

} // namespace pg_ha
