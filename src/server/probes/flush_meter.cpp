// SPDX-License-Identifier: PostgreSQL
#include "flush_meter.hpp"

namespace pg_ha {

void FlushMeter::observe(std::optional<std::uint64_t> flush, Instant now) {
    finished_ = Duration{0};
    if (flush != flush_) {
        if (flush_ && last_seen_ > first_seen_)
            finished_ = now - first_seen_;
        flush_ = flush;
        first_seen_ = now;
    }
    last_seen_ = now;
}

} // namespace pg_ha
