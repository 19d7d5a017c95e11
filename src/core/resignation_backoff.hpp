// SPDX-License-Identifier: PostgreSQL
//
// Keeps a fault that follows the load from deposing each primary in turn.
//
// A timeout cannot distinguish a dead disk, postmaster or network from a busy one. If a failover has not ended such a
// defect, the next one is unlikely to. Every member watches the primaries, because any may be the next.
#pragma once

#include "fitness.hpp"

namespace pg_ha {

class ResignationBackoff {
public:
    // Takes the current verdict of the primary of `term`, which may be this member.
    void observe(Term term, const Fitness &primary, Instant now);

    // True if a recent primary has lost its role with a defect that this one has too.
    bool applies_to(const Fitness &own, Instant now) const;

    Duration extend(Duration timeout) const;

private:
    // The defects that timeouts have found on one primary, and when they were first and last seen.
    struct Stall {
        DefectSet defects = 0;
        Instant began = long_ago;
        Instant seen = long_ago;
    };

    Term term_ = Term::none;
    Stall current_;

    // The newest stall that has ended in a failover.
    Stall deposing_;
    Instant expires_ = long_ago;
};

} // namespace pg_ha
