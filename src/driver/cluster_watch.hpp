// SPDX-License-Identifier: PostgreSQL
//
// What has changed in the cluster from one look at the status to the next, as this member sees it: another primary,
// with how long there was none; members that are lost or back.  It decides nothing.
#pragma once

#include "core/status.hpp"

#include <set>
#include <vector>

namespace pg_ha {

struct PrimarySeen {
    std::string name; // empty: none was seen yet
    Term term = Term::none;
};

struct Change {
    const char *code; // as of a Note
    std::string text;
    std::string old_primary{}, new_primary{}; // of another primary only
    Duration without{-1};                     // how long there was no primary; negative: unknown
    std::string at_risk{};                    // commits that this failover may have lost, in words; empty: not known here
    LossCause cause = LossCause::unknown;
};

class ClusterWatch {
public:
    // `last`: what this server knew before it was started.
    explicit ClusterWatch(PrimarySeen last) : last_(std::move(last)) {}
    void primary_lost(PrimaryLoss loss, Instant now); // this server takes it for gone, before time tells
    std::vector<Change> look(const Status &status, Instant now);

private:
    void look_at_primary(const Status &status, Instant now, std::vector<Change> &changes);
    void look_at_own_election(const Status &status);
    void look_at_member(const MemberStatus &member, std::vector<Change> &changes);

    PrimarySeen last_;
    Instant heard_ = never; // the last primary, by this run of the server; never: not at all
    PrimaryLoss loss_;
    Instant lost_at_ = long_ago;
    std::string at_risk_; // by the election of this server; empty: it has won none
    std::set<NodeId> alive_, lost_;
};

} // namespace pg_ha
