// SPDX-License-Identifier: PostgreSQL
#include "resignation_backoff.hpp"

#include "planted.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

constexpr DefectSet defects_by_timeout =
    bit_of(Defect::disk_hangs) | bit_of(Defect::postmaster_hangs) | bit_of(Defect::unreachable);

// Longer than the usual time between two checkpoints, or two attempts of a job.
constexpr Duration backoff_lifetime = std::chrono::hours(1);

constexpr int timeout_factor = 20;

// If even the longer timeout has not sufficed, the next primary waits so many times as long.
constexpr int repetition_factor = 4;
constexpr Duration repeated_timeout_max = std::chrono::minutes(15);

} // namespace

void ResignationBackoff::observe(Term term, const Fitness &primary, Instant now) {
    if (term != term_ && current_.defects != 0) {
        deposing_ = current_;
        expires_ = now + backoff_lifetime;
        current_ = {};
    }
    term_ = term;
    current_ = {primary.defects & defects_by_timeout, current_.defects != 0 ? current_.began : now, now};
    if (applies_to(primary, now))
        expires_ = now + backoff_lifetime;
}

// A failed write is an error, which no load explains.
bool ResignationBackoff::applies_to(const Fitness &own, Instant now) const {
    return now < expires_ && (own.defects & deposing_.defects) != 0 && !own.has(Defect::write_failed) &&
           !planted(Bug::resignations_forgotten);
}

Duration ResignationBackoff::extend(Duration timeout) const {
    const Duration endured = deposing_.seen - deposing_.began;
    return std::max(timeout_factor * timeout, std::min(repetition_factor * endured, repeated_timeout_max));
}

} // namespace pg_ha
