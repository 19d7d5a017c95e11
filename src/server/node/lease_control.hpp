// SPDX-License-Identifier: PostgreSQL
//
// A new primary holds its sessions until its sync set has the WAL that they would see.
#pragma once

#include "core/types.hpp"

namespace pg_ha {

class LeaseControl {
public:
    // Returns false if sessions were admitted already.
    bool admit_sessions() const;

    // True if the core needs a new sample now. No event reports a standby's confirmation, so the walsenders are polled
    // while sessions are held.
    bool sample_is_due(Instant now);

    Instant next_poll() const { return sample_at_; }

private:
    Instant holding_since_ = never;
    Instant sample_at_ = never;
};

} // namespace pg_ha
