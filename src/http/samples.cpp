// SPDX-License-Identifier: PostgreSQL
//
// A sample becomes visible when newest_ is raised, so a writer that is killed leaves no partial sample behind.
#include "samples.hpp"

#include "json.hpp"
#include "resources.hpp"

#include <charconv>

namespace pg_ha {

namespace {

struct Series {
    const char *name;
    double (*value)(const MemberSample &member);
};

template <Resource resource> double reported(const MemberSample &member) { return member.resources[resource]; }

double disk_rate(const MemberSample &member) {
    return member.resources[Resource::disk_read_rate] + member.resources[Resource::disk_write_rate];
}

constexpr std::array<Series, SampleRing::series_count> all_series = {{
    {"receive_lag_bytes", [](const MemberSample &member) { return member.receive_lag_bytes; }},
    {"replay_lag_bytes", [](const MemberSample &member) { return member.replay_lag_bytes; }},
    {"replay_lag_seconds", [](const MemberSample &member) { return member.replay_lag_seconds; }},
    {"round_trip_seconds", [](const MemberSample &member) { return member.round_trip_seconds; }},
    {"wal_bytes_per_second", reported<Resource::wal_rate>},
    {"commit_seconds", reported<Resource::commit_latency>},
    {"sessions", reported<Resource::sessions>},
    {"cpu_used_ratio", reported<Resource::cpu_used>},
    {"memory_used_ratio", [](const MemberSample &member) { return memory_used_ratio(member.resources); }},
    {"disk_used_ratio", [](const MemberSample &member) { return disk_used_ratio(member.resources); }},
    {"disk_bytes_per_second", disk_rate},
    {"io_pressure_ratio", reported<Resource::io_pressure>},
}};

// Four significant digits. The JSON library would print 17 and take several times as long, for up to 345,600 numbers.
void append_number(std::string &text, float value) {
    std::array<char, 24> digits{};
    char *first = digits.data();
    if (std::isfinite(value))
        text.append(first, std::to_chars(first, first + digits.size(), value, std::chars_format::general, 4).ptr);
    else
        text += "null";
}

} // namespace

void SampleRing::append(std::int64_t time, const std::vector<MemberSample> &members) {
    const std::uint64_t number = newest_.load() + 1;
    const std::size_t slot = number % slots;
    heads_[slot] = {time, std::min(members.size(), members_max)};
    for (std::size_t i = 0; i < heads_[slot].members; ++i) {
        MemberSample member = members[i];
        if (!is_current(member.resources))
            member.resources = {};
        Cell &cell = cells_[i][slot];
        cell.name = {};
        member.name.copy(cell.name.data(), cell.name.size() - 1);
        for (std::size_t j = 0; j < series_count; ++j)
            cell.values[j] = static_cast<float>(all_series[j].value(member));
    }
    newest_.store(number);
}

std::string SampleRing::sample_json(std::uint64_t number) const {
    const Head head = heads_[number % slots];
    std::string text = "{\"number\":" + std::to_string(number) + ",\"time\":" + std::to_string(head.time);
    text += ",\"members\":{";
    for (std::size_t i = 0; i < std::min(head.members, members_max); ++i) {
        Cell cell = cells_[i][number % slots];
        cell.name.back() = '\0';
        text.append(i == 0 ? "" : ",").append(json_text(cell.name.data())).append(":");
        for (std::size_t j = 0; j < series_count; ++j) {
            text += j == 0 ? '[' : ',';
            append_number(text, cell.values[j]);
        }
        text += ']';
    }
    return text + "}}";
}

void SampleRing::copy_to(Feed &feed) const {
    const std::uint64_t newest = newest_.load();
    const std::uint64_t dropped = newest - std::min<std::uint64_t>(newest, samples_max);
    for (std::uint64_t number = std::max(feed.newest(), dropped) + 1; number <= newest; ++number) {
        const std::string json = sample_json(number);
        std::atomic_thread_fence(std::memory_order_acquire);
        if (newest_.load() - number < samples_max) // or else the writer has begun to reuse its slot
            feed.append(number, json);
    }
}

std::string SampleRing::series_json() {
    Json names = Json::array();
    for (const Series &series : all_series)
        names.push_back(series.name);
    return json_text(names);
}

} // namespace pg_ha
