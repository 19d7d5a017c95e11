// SPDX-License-Identifier: PostgreSQL
//
// How long should a silent primary be waited for?  Years of stalls, drawn for some kinds of hosts, go through the rule of src/core and
// through others.  Who waits for long pays when a host is dead; who does not pays with a failover for each stall.
//
// The kinds are assumed; or each argument names a file of scripts/record-stalls.  Prints a table.  Ends with
// status 1 if the rule of src/core costs over 1 % more than always 2 s.
#include "core/lease.hpp"
#include "sim/random.hpp"

#include <cstdio>
#include <deque>
#include <filesystem>
#include <fstream>
#include <limits>
#include <sstream>
#include <stdexcept>
#include <vector>

namespace {

using namespace pg_ha;
using namespace std::chrono_literals;

constexpr double years_max = 5, stalls_max = 3e6; // of one replay
constexpr Duration year = 365 * 24h, lease = 2s, heartbeat = 200ms, least = heartbeats_per_lease * heartbeat;
constexpr Duration takeover = 100ms; // from the election to the first write: docs/benchmarks.md
constexpr double deaths = 4;         // hosts that fall silent for good, a year; a dead process is noticed at once
constexpr double failover_price = 1; // seconds; all sessions end, and the old primary has to come home

double seconds(Duration d) { return std::chrono::duration<double>(d).count(); }

// One of three servers stands still, on average so often, for a time between these; each order of magnitude is as likely.
struct Stalls {
    Duration every, shortest, longest;
};
struct Hosts {
    std::string name;
    std::vector<Stalls> stalls;
};
const std::vector<Hosts> assumed = {
    {"quiet", {{1h, 10ms, 300ms}, {30 * 24h, 300ms, 5s}}},
    {"busy virtual machines", {{5min, 50ms, 500ms}, {12h, 300ms, 1500ms}, {7 * 24h, 1s, 5s}}},
    {"far apart, bad links", {{5min, 200ms, 700ms}, {6h, 500ms, 3s}, {30 * 24h, 2s, 60s}}},
    {"a backup each night", {{1h, 10ms, 300ms}, {24h, 500ms, 1200ms}}},
    {"stalls of 1 to 4 s each hour", {{5min, 50ms, 300ms}, {1h, 1s, 4s}}},
};

Duration from_seconds(double s) { return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(s)); }

// Three hosts like the one that was recorded.  Stalls too short for any rule to learn from are the most, and are left out.
Hosts recorded(const std::string &path) {
    std::ifstream file(path);
    if (!file)
        throw std::runtime_error("cannot read " + path);
    Hosts hosts{std::filesystem::path(path).stem(), {{24h, 1ms, 1ms}}}; // time passes on hosts that never stall, too
    int lines = 0;
    for (std::string line; std::getline(file, line); ++lines) {
        if (line.empty() || line.starts_with('#'))
            continue;
        double every = 0, from = 0, to = 0;
        if (!(std::istringstream(line) >> every >> from >> to) || every < 0.01 || from < 1 || to < from || to > 1e9)
            throw std::runtime_error(path + ", line " + std::to_string(lines + 1) + ": expected three numbers: once in so many seconds, from ms, to ms");
        if (from_seconds(to / 1000) + heartbeat > least / 2)
            hosts.stalls.push_back({from_seconds(std::min(every / 3, years_max * seconds(year))), from_seconds(from / 1000), from_seconds(to / 1000)});
    }
    if (lines == 0)
        throw std::runtime_error(path + " is empty; scripts/record-stalls prints when it ends");
    return hosts;
}

double years_of(const Hosts &hosts) {
    double a_year = 0;
    for (const Stalls &kind : hosts.stalls)
        a_year += seconds(year) / seconds(kind.every);
    return std::min(years_max, stalls_max / a_year);
}

struct Rule {
    virtual ~Rule() = default;
    virtual Duration tell(Instant now) = 0;
    virtual void spoke_again(Duration, Instant) {}
    virtual void failed_over(Instant) {}
};

// As the primary does it: node_primary.cpp, notice_silence() and consider_promise().
struct Learned : Rule {
    Duration tell(Instant now) override { return now - since < Settings{}.learns_for ? lease : silences.tell(lease, heartbeat); }
    void spoke_again(Duration silence, Instant now) override { silences.add(silence, lease, now); }
    void failed_over(Instant now) override { since = now; }
    Silences silences;
    Instant since = long_ago;
};

struct Fixed : Rule {
    explicit Fixed(Duration time) : time(time) {}
    Duration tell(Instant) override { return time; }
    Duration time;
};

struct Remembers : Rule {
    explicit Remembers(Duration time) : time(time) {}
    void spoke_again(Duration silence, Instant now) override {
        while (!heard.empty() && now - heard.front().second > time)
            heard.pop_front();
        if (silence > least / 2)
            heard.emplace_back(silence, now);
    }
    Duration time;
    std::deque<std::pair<Duration, Instant>> heard;
};

struct TwiceTheLongest : Remembers {
    using Remembers::Remembers;
    Duration tell(Instant) override { return heard.empty() ? least : std::clamp(2 * std::ranges::max(heard).first, least, lease); }
};

// What would have cost the least in that time?  Looks once an hour.
struct Cheapest : Remembers {
    using Remembers::Remembers;
    Duration tell(Instant now) override {
        if (now - looked < 1h)
            return best;
        looked = now;
        double least_cost = std::numeric_limits<double>::max();
        for (Duration wait = least; wait <= lease; wait += 200ms) {
            double cost = deaths * seconds(time) / seconds(year) * seconds(wait);
            for (const auto &[silence, at] : heard)
                cost += silence <= wait ? seconds(silence) : seconds(wait) + failover_price;
            if (cost < least_cost)
                std::tie(least_cost, best) = std::pair(cost, wait);
        }
        return best;
    }
    Duration best = least;
    Instant looked = long_ago;
};

// Of a year.  Stalls that end before any rule could act cost all the same, and are left out.
struct Cost {
    double pause = 0, failovers = 0, needless = 0; // needless: the stall would have been over before
    double sum() const { return pause + failover_price * failovers; }
};

Cost replay(const Hosts &hosts, Rule &&rule) {
    sim::Random random(1);
    Cost cost;
    const double years = years_of(hosts);
    const Instant begin = Instant{} + year, end = begin + from_seconds(years * seconds(year));
    std::vector<Instant> next;
    for (const Stalls &kind : hosts.stalls)
        next.push_back(begin + Duration(random.exponential(kind.every.count())));
    for (Instant last = begin; last < end;) {
        const auto first = std::ranges::min_element(next);
        const Stalls &kind = hosts.stalls[first - next.begin()];
        const Instant now = *first;
        *first += Duration(random.exponential(kind.every.count()));
        const Duration stall(random.magnitude(kind.shortest.count(), kind.longest.count()));
        const Duration since_heartbeat(random.below(heartbeat.count()));
        const Duration wait = rule.tell(now);
        cost.pause += deaths * seconds(now - last) / seconds(year) * seconds(wait + takeover);
        last = now;
        const bool leads = random.below(3) == 0;
        if (leads && stall + since_heartbeat > wait) {
            const Duration pause = wait - since_heartbeat + takeover;
            cost.pause += seconds(pause);
            cost.failovers += 1;
            cost.needless += pause >= stall;
            rule.failed_over(now + pause);
        } else if (leads && stall + since_heartbeat > least) {
            cost.pause += seconds(stall);
        }
        rule.spoke_again(stall + since_heartbeat, now + stall);
    }
    return {cost.pause / years, cost.failovers / years, cost.needless / years};
}

template <typename Kind> void print(const std::vector<Hosts> &kinds, const char *name, const Kind &rule) {
    std::printf("| %s |", name);
    for (const Hosts &hosts : kinds) {
        const Cost cost = replay(hosts, Kind(rule));
        std::printf(" %.0f s, %.0f (%.0f) |", cost.pause, cost.failovers, cost.needless);
    }
    std::printf("\n");
}

void print_table(const std::vector<Hosts> &kinds) {
    std::string line = "|---|";
    std::printf("| a year |");
    for (const Hosts &hosts : kinds) {
        std::printf(" %s |", hosts.name.c_str());
        line += "---|";
    }
    std::printf("\n%s\n", line.c_str());
    print(kinds, "**learned: `auto`**", Learned());
    print(kinds, "always 2 s", Fixed(2s));
    print(kinds, "always 1 s", Fixed(1s));
    print(kinds, "always 0.6 s", Fixed(600ms));
    print(kinds, "twice the longest stall of the last hour", TwiceTheLongest(1h));
    print(kinds, "what would have cost least in the last week", Cheapest(7 * 24h));
}

} // namespace

int main(int argc, char **argv) try {
    std::vector<Hosts> kinds = argc > 1 ? std::vector<Hosts>{} : assumed;
    for (int i = 1; i < argc; i++)
        kinds.push_back(recorded(argv[i]));
    print_table(kinds);
    return std::ranges::any_of(kinds, [](const Hosts &hosts) { return replay(hosts, Learned()).sum() > 1.01 * replay(hosts, Fixed(lease)).sum(); });
} catch (const std::runtime_error &error) {
    std::fprintf(stderr, "lease_cost: %s\n", error.what());
    return 2;
}
