// SPDX-License-Identifier: PostgreSQL
#include "stream_watch.hpp"

#include <algorithm>

namespace pg_ha {

namespace {
constexpr unsigned longer_each_time = 4;
constexpr unsigned losses_counted = 3; // so the wait ends at 16 times the patience
constexpr int forgotten_after = 64;    // times the patience, without a loss
} // namespace

void WalHistory::add(Lsn end, Instant now, Duration keep) {
    if (ends_.empty() || ends_.back().lsn != end)
        ends_.push_back({now, end});
    while (ends_.size() > 1 && ends_[1].at <= now - keep) // the one before says what was true then
        ends_.pop_front();
}

Lsn WalHistory::at(Instant then) const {
    if (ends_.empty())
        return Lsn::none;
    const auto later = std::ranges::upper_bound(ends_, then, {}, &End::at);
    return later == ends_.begin() ? later->lsn : std::prev(later)->lsn;
}

void StreamWatch::report(bool streams, bool near, Lsn lsn, Lsn primary, Instant heard, Duration patience) {
    if (heard <= heard_)
        return;
    heard_ = heard;
    const bool well = streams && (lsn > lsn_ || lsn >= primary);
    streams_ = streams;
    lsn_ = lsn;
    if (well) {
        if (lost_ || heard - well_ >= patience + for_disk_)
            steady_since_ = heard;
        lost_ = false;
        well_ = std::max(well_, heard);
    }
    if (!streams || !near)
        steady_since_ = never;
    else if (well && steady_since_ == never)
        steady_since_ = heard;
    if (steady_since_ != never)
        stayed_ = std::max(stayed_, heard - steady_since_);
}

bool StreamWatch::overdue(Instant since, Instant now, Duration patience) const {
    const bool may_flush = streams_ && now - heard_ < patience;
    return now - std::max(well_, since) >= patience + (may_flush ? for_disk_ : Duration{0});
}

// Who comes back, and hangs once more before it has stayed for long enough, has one loss and not two.
void StreamWatch::lose(Duration patience) {
    if (stayed_ >= forgotten_after * patience)
        losses_ = 1;
    else if (losses_ == 0 || stayed_ >= has_to_stay(patience))
        losses_ = std::min(losses_ + 1, losses_counted);
    lost_ = true;
    steady_since_ = never;
    stayed_ = Duration{0};
}

Duration StreamWatch::has_to_stay(Duration patience) const {
    Duration wait{0};
    for (unsigned i = 0; i < losses_; ++i)
        wait = i == 0 ? patience : wait * longer_each_time;
    return wait;
}

bool StreamWatch::steady(Instant now, Duration patience) const {
    return !lost_ && steady_since_ != never && now - heard_ < patience && now - well_ < patience + for_disk_ && now - steady_since_ >= has_to_stay(patience);
}

} // namespace pg_ha
