// SPDX-License-Identifier: PostgreSQL
#include "following.hpp"

#include "os/descriptor.hpp"

#include <algorithm>
#include <tuple>

namespace pg_ha {

namespace {

// A stream from the source is not given up for a follower that is ahead for a moment.
auto rank_as_head(const Follower &follower) {
    return std::tuple(follower.streams_from_source, follower.reaches_source,
                      follower.streams_from_source ? Position{} : follower.position);
}

bool has_namesake_timeline(const History &one, const History &other) {
    for (std::size_t i = 1; i < one.size(); i++) {
        const auto same = std::ranges::find(other, one[i].timeline, &TimelineEnd::timeline);
        if (same != other.end() && same != other.begin() && *std::prev(same) != one[i - 1])
            return true;
    }
    return false;
}

bool is_part_of(const WalExtent &part, const WalExtent &whole) {
    return descends_from(part.position(), whole.history) && part.position() <= whole.position();
}

} // namespace

NodeId Follower::id() const { return NodeId{std::uint64_t{1} << 32 | crc32c(0, name.data(), name.size())}; }

Lsn end_of_source(const std::vector<Follower> &site) {
    Lsn end = Lsn::none;
    for (const Follower &follower : site)
        end = follower.is_alive ? std::max(end, follower.source_end) : end;
    return end;
}

const Follower *SiteReport::self() const {
    const auto found = std::ranges::find(servers, asked, &Follower::name);
    return found == servers.end() ? nullptr : &*found;
}

const Follower *choose_head(const std::vector<Follower> &site) {
    const Follower *head = nullptr;
    for (const Follower &each : site) {
        if (!each.is_alive || each.halt != Halt::none)
            continue;
        if (head == nullptr || std::pair(rank_as_head(each), head->name) > std::pair(rank_as_head(*head), each.name))
            head = &each;
    }
    return head;
}

WalRelation relation_of(const WalExtent &upstream, const WalExtent &own) {
    if (has_namesake_timeline(own.history, upstream.history))
        return WalRelation::shares_numbers;
    if (is_part_of(own, upstream))
        return WalRelation::contains;
    return is_part_of(upstream, own) ? WalRelation::is_behind : WalRelation::diverged;
}

} // namespace pg_ha
