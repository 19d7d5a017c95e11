// SPDX-License-Identifier: PostgreSQL
#include "lease_control.hpp"

#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

constexpr Duration held_poll_fast = std::chrono::milliseconds(1);
constexpr Duration held_poll_fast_for = std::chrono::seconds(1);
constexpr Duration held_poll_slow = std::chrono::milliseconds(50);

} // namespace

bool LeaseControl::admit_sessions() const {
    if (!shared->fence.settle())
        return false;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    const Duration held = holding_since_ < now ? now - holding_since_ : Duration{0};
    const long long held_ms = std::chrono::duration_cast<std::chrono::milliseconds>(held).count();
    ereport(LOG, (errmsg("pg_ha: accepting sessions after %lld ms", held_ms)));
    return true;
}

bool LeaseControl::sample_is_due(Instant now) {
    if (RecoveryInProgress() || shared->fence.is_settled()) {
        holding_since_ = sample_at_ = never;
        return false;
    }
    holding_since_ = std::min(holding_since_, now);
    if (sample_at_ != never && now < sample_at_)
        return false;
    sample_at_ = now + (now - holding_since_ < held_poll_fast_for ? held_poll_fast : held_poll_slow);
    return true;
}

} // namespace pg_ha
