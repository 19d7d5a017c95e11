// SPDX-License-Identifier: PostgreSQL
#include "replay_meter.hpp"

#include <algorithm>
#include <cmath>

namespace pg_ha {

namespace {

using Seconds = std::chrono::duration<double>;

constexpr double window_s = 5;
constexpr double shortest_measurement_s = 0.5;
constexpr double longest_estimate_s = 86400;

// If the observer itself was paused, the whole host probably was.
constexpr Duration longest_interval = std::chrono::seconds(1);

} // namespace

// Only an interval in which replay never ran out of WAL shows its speed.
void ReplayMeter::measure_rate(Lsn replayed, bool wants_to_replay, Duration elapsed) {
    if (replayed >= received_ || replayed < replayed_) {
        bytes_ = seconds_ = 0;
    } else if (wants_to_replay) {
        const double seconds = Seconds(elapsed).count();
        const double weight = std::exp(-seconds / window_s);
        bytes_ = bytes_ * weight + static_cast<double>(raw(replayed) - raw(replayed_));
        seconds_ = seconds_ * weight + seconds;
    }
}

ReplayProgress ReplayMeter::observe(Lsn received, Lsn replayed, StartupActivity activity, Instant now) {
    const Duration elapsed = observed_ == long_ago ? Duration{0} : std::min(now - observed_, longest_interval);
    const bool wants_to_replay =
        received > replayed && activity != StartupActivity::waits_for_wal && activity != StartupActivity::held;
    measure_rate(replayed, wants_to_replay, elapsed);
    const bool works = activity == StartupActivity::busy || activity == StartupActivity::uses_disk;
    const bool stuck = activity == StartupActivity::stopped || (wants_to_replay && !works);
    stalled_for_ = stuck && replayed == replayed_ ? stalled_for_ + elapsed : Duration{0};
    observed_ = now;
    received_ = received;
    replayed_ = replayed;

    ReplayProgress progress{.stalled_for = stalled_for_, .waits_for_disk = activity == StartupActivity::waits_for_disk};
    if (received > replayed && seconds_ >= shortest_measurement_s) {
        // Less than one WAL page in the whole window gives no usable rate.
        const double rate = std::max(bytes_, 8192.0) / seconds_;
        const double estimate = std::min(static_cast<double>(raw(received) - raw(replayed)) / rate, longest_estimate_s);
        progress.backlog = std::chrono::duration_cast<Duration>(Seconds(estimate));
    }
    return progress;
}

} // namespace pg_ha
