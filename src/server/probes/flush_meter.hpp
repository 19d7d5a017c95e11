// SPDX-License-Identifier: PostgreSQL
//
// Measures how long a flush of WAL takes, from samples of what the server's processes wait for.
#pragma once

#include "core/types.hpp"

#include <optional>

namespace pg_ha {

class FlushMeter {
public:
    // `flush` identifies the flush in progress, if there is one.
    void observe(std::optional<std::uint64_t> flush, Instant now);

    // The time of the flush that ended before the newest sample. Zero unless at least two samples have shown it.
    Duration finished() const { return finished_; }

private:
    std::optional<std::uint64_t> flush_;
    Instant first_seen_{};
    Instant last_seen_{};
    Duration finished_{0};
};

} // namespace pg_ha
