// SPDX-License-Identifier: PostgreSQL
#include "clean_stop.hpp"

#include <algorithm>

namespace pg_ha {

namespace {
// For the shutdown checkpoint's record, which spares the primary a rewind.
constexpr Duration clean_stop_wait = std::chrono::seconds(2);
} // namespace

CleanStop::CleanStop(Position wal_end, Instant now)
    : wal_end_(wal_end), progress_at_(now), deadline_(now + clean_stop_wait) {}

void CleanStop::observe(Position own, bool primary_answers, Instant now) {
    if (!holds_back(own) || !primary_answers)
        return;
    if (own > received_)
        progress_at_ = now;
    received_ = own;
    deadline_ = std::min(now + clean_stop_wait, progress_at_ + clean_stop_timeout);
}

bool CleanStop::holds_back(Position candidate) const { return wal_end_.lsn != Lsn::none && candidate < wal_end_; }

} // namespace pg_ha
