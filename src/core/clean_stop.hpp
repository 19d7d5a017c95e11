// SPDX-License-Identifier: PostgreSQL
//
// How long a standby waits for the last WAL of a primary that is shutting down cleanly.
//
// An election closes the WAL gate, and commits that no standby had to confirm would be lost. So the standby waits while
// the primary answers and has WAL for it. The wait affects only liveness, and always ends.
#pragma once

#include "types.hpp"

namespace pg_ha {

// The longest wait for WAL that does not arrive although the primary answers. The primary waits as long.
inline constexpr Duration clean_stop_timeout = std::chrono::seconds(30);

class CleanStop {
public:
    // No primary is stopping.
    CleanStop() = default;

    // `wal_end` has no LSN if the primary does not report one.
    CleanStop(Position wal_end, Instant now);

    // Extends the wait if WAL is outstanding and the primary answers on the WAL stream.
    void observe(Position own, bool primary_answers, Instant now);

    bool is_under_way() const { return deadline_ != never; }

    // When the standby stops waiting for the end of the stream.
    Instant deadline() const { return deadline_; }

    // True if a candidate at this position must wait, because it lacks WAL that is still expected.
    bool holds_back(Position candidate) const;

private:
    Position wal_end_;
    Position received_;
    Instant progress_at_ = long_ago;
    Instant deadline_ = never;
};

} // namespace pg_ha
