// SPDX-License-Identifier: PostgreSQL
//
// Converts the archived WAL position to a time, from the primary's positions as a member has seen them. The time at
// which a file was archived would be too late whenever the archiver has a backlog. It must never report a time up to
// which the WAL is not archived.
#pragma once

#include <cmath>
#include <cstdint>
#include <map>

namespace pg_ha::backup {

class ArchiveClock {
public:
    // At `time`, the primary's WAL ended at `written`, and was archived up to `archived`.
    void observe(double time, std::uint64_t written, std::uint64_t archived, std::uint64_t segment_bytes) {
        const std::uint64_t end = (written + segment_bytes - 1) / segment_bytes * segment_bytes;
        last_seen_.erase(last_seen_.upper_bound(end), last_seen_.end()); // lost in an asynchronous failover
        last_seen_[end] = time;
        while (!last_seen_.empty() && last_seen_.begin()->first <= archived) {
            archived_until_ = last_seen_.begin()->second;
            last_seen_.erase(last_seen_.begin());
        }
        if (last_seen_.size() > segments_max)
            last_seen_.erase(std::prev(last_seen_.end(), 2));
    }

    // All WAL that was written before this time is archived. NAN: not known.
    double archived_until() const { return archived_until_; }

    // Since when a complete segment has waited for the archiver. NAN: none waits.
    double backlog_since() const { return last_seen_.size() > 1 ? last_seen_.begin()->second : NAN; }

private:
    static constexpr std::size_t segments_max = 10000;

    // For the end of each segment that is not archived: when the primary was last seen writing it.
    std::map<std::uint64_t, double> last_seen_;
    double archived_until_ = NAN;
};

} // namespace pg_ha::backup
