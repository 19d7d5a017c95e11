// SPDX-License-Identifier: PostgreSQL
//
// The last hour of every member, for the page's charts. One process appends samples and others read them, without a
// lock. The ring is plain data for shared memory, and all zero is an empty ring.
#pragma once

#include "core/resources.hpp"
#include "feed.hpp"

#include <atomic>
#include <vector>

namespace pg_ha {

inline constexpr int sample_interval_s = 4;
inline constexpr std::size_t samples_max = 3600 / sample_interval_s;

// What this server knows about a member at one moment. NAN is unknown.
struct MemberSample {
    std::string name;
    double receive_lag_bytes = NAN;
    double replay_lag_bytes = NAN;
    double replay_lag_seconds = NAN;
    double round_trip_seconds = NAN;
    ResourceReport resources{};
};

class SampleRing {
public:
    // `time` is in seconds since 1970. Members beyond the 32nd are left out.
    void append(std::int64_t time, const std::vector<MemberSample> &members);

    // Appends the samples that the feed lacks.
    void copy_to(Feed &feed) const;

    // The names of each member's values, as a JSON array.
    static std::string series_json();

    static constexpr std::size_t series_count = 12;

private:
    static constexpr std::size_t members_max = 32;
    static constexpr std::size_t slots = samples_max + 1; // the writer fills one that no reader uses

    struct Head {
        std::int64_t time;
        std::size_t members;
    };
    struct Cell {
        std::array<char, 64> name;
        std::array<float, series_count> values;
    };

    std::string sample_json(std::uint64_t number) const;

    std::atomic<std::uint64_t> newest_; // samples are numbered from 1
    std::array<Head, slots> heads_;

    // By member first, so that a small cluster never touches most of the pages.
    std::array<std::array<Cell, slots>, members_max> cells_;
};

} // namespace pg_ha
