// SPDX-License-Identifier: PostgreSQL
//
// A query or a pause can hold a standby's WAL replay back indefinitely. These waits are ended when no client can
// write without that replay.
#pragma once

#include "core/types.hpp"

namespace pg_ha {

// Does nothing unless WAL replay is paused.
void resume_replay();

class ReplayConflicts {
public:
    // Cancels the queries if WAL replay waits for one. Returns true if the replay has advanced since the last call.
    bool poll(Instant now);

private:
    Lsn replayed_ = Lsn::none;
    Instant checked_at_{};
    Instant canceling_since_ = never;
};

} // namespace pg_ha
