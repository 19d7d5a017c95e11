// SPDX-License-Identifier: PostgreSQL
//
// Decides until when a standby may take reads. Its data is as old as the last moment at which the primary had no WAL
// that the standby has not replayed by now. An idle primary must therefore never make a streaming standby look old.
#pragma once

#include "types.hpp"

#include <algorithm>
#include <deque>

namespace pg_ha {

class ReadAge {
public:
    // `until` is the last result of an earlier process, or long_ago.
    ReadAge(Instant until, Instant now) : until_(until), current_until_(until), looked_(now), primary_seen_(now) {}

    // Returns the new end. `primary` is the end of the primary's WAL, and none if there is no primary. `replayed` is
    // none if the standby does not stream.
    Instant look(Lsn primary, Lsn replayed, Duration limit, Instant now) {
        // A standby returns at half the limit, so that a steady lag does not move its sessions back and forth.
        const Instant oldest = now - (now < current_until_ ? limit : limit / 2);
        std::erase_if(ends_, [oldest](const End &end) { return end.at < oldest; });
        if (primary != Lsn::none)
            ends_.push_back({now, primary});
        if (primary != Lsn::none || now - looked_ > limit) // a frozen standby has not looked for one
            primary_seen_ = now;
        else
            current_until_ += now - looked_; // no data ages while nothing can commit
        for (const End &end : ends_)
            if (end.lsn <= replayed)
                current_until_ = std::max(current_until_, end.at + limit);
        looked_ = now;
        // A result never takes back time that has passed, because transactions have begun in it.
        until_ = now - primary_seen_ >= failover_time ? now + limit : std::max(current_until_, std::min(until_, now));
        return until_;
    }

private:
    // Without a primary, old data is better than none. But it must not appear in each failover, or after each start.
    static constexpr Duration failover_time = std::chrono::seconds(3);

    struct End {
        Instant at;
        Lsn lsn;
    };
    std::deque<End> ends_; // of the primary's WAL
    Instant until_;
    Instant current_until_; // when the data reaches the limit
    Instant looked_;
    Instant primary_seen_;
};

} // namespace pg_ha
