// SPDX-License-Identifier: PostgreSQL
//
// Decides which failures of a member's trial are defects. Each member sends its failures with its heartbeats, and
// answers those of the others with its own result. A standby compares with the primary, and a primary with all others.
//
// Must never report a difference that exists only because two members try at different times. What the others say
// therefore counts only after a trial that has started later.
#pragma once

#include "core/fitness.hpp"
#include "shared/schema_report.hpp"

#include <set>

namespace pg_ha {

inline constexpr Duration trial_interval = std::chrono::seconds(10);

class SchemaComparison {
public:
    // Without a call, the last primary's results count, since they matter most in an election.
    void hear_primary(const Outside &primary, std::uint64_t now_ns);
    void hear_standbys(const std::vector<Outside> &standbys, std::uint64_t now_ns);
    // What the other voting servers have said, while this standby knows no primary. Otherwise nothing.
    void hear_voters(std::optional<std::vector<Outside>> voters) { voters_ = std::move(voters); }
    void take_report(const SchemaReport &report);

    // The outdated collation versions that this member has last shared with a primary, or has had as the primary.
    const std::set<SchemaResult> &agreed() const { return agreed_; }
    void recall_agreed(std::set<SchemaResult> results) { agreed_ = std::move(results); }
    void update_agreed(bool standby);

    // A trial that starts after this time is needed.
    std::uint64_t trial_wanted_ns(bool standby, std::uint64_t now_ns, DefectSet ignored) const;

    // False before the first trial, and while a failure may still turn out to be a defect that is not `ignored`.
    bool has_compared(DefectSet ignored) const;

    std::vector<Finding> findings(bool standby) const;
    void tell(Outside &own, bool standby) const;

private:
    void hear(std::set<SchemaResult> results, std::uint64_t now_ns);
    bool may_sort_differently(const SchemaFailure &own) const;

    std::optional<std::vector<Outside>> voters_;
    std::vector<SchemaFailure> failures_;
    std::vector<std::uint32_t> passed_;
    std::set<SchemaResult> heard_, confirmed_, agreed_;
    std::uint64_t heard_ns_ = 0;
    std::uint64_t tried_ns_ = 0;
    bool is_cut_short_ = false;
};

} // namespace pg_ha
