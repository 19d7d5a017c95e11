// SPDX-License-Identifier: PostgreSQL
//
// The router's simulator. It exits with status 1 if a seed violates a rule.
#include "world.hpp"

#include <boost/program_options.hpp>

#include <iostream>

namespace pg_ha::router::sim {

namespace {

void add_counters(Counters::ByLabel &sum, const std::string &name, const Counters::ByLabel &counters) {
    for (const auto &[label, count] : counters)
        if (count > 0)
            sum[name + label] += count;
}

// The totals show which paths of the router the seeds have reached.
bool run_seeds(std::uint64_t first, std::uint64_t count, bool is_verbose) {
    std::uint64_t failures = 0;
    std::uint64_t digest = 0;
    Counters::ByLabel totals;
    for (std::uint64_t seed = first; seed < first + count; seed++) {
        RunResult result = run_seed(seed, is_verbose);
        if (seed == first && run_seed(seed, false).digest != result.digest)
            result.violation = "the same seed gives the same run";
        if (!result.violation.empty()) {
            failures++;
            std::cout << "seed " << seed << " violates: " << result.violation << std::endl;
        }
        digest = digest * 31 + result.digest;
        totals["acknowledged_rows"] += result.acknowledged_rows;
        totals["sessions_moved"] += result.counters.sessions_moved;
        add_counters(totals, "sessions_ended.", result.counters.sessions_ended);
        add_counters(totals, "interrupted_requests.", result.counters.interrupted_requests);
        add_counters(totals, "split_transactions.", result.counters.split_transactions);
        add_counters(totals, "replays.", result.counters.replays);
    }
    for (const auto &[name, total] : totals)
        std::cout << "  " << name << ": " << total << '\n';
    std::cout << count << " seeds, " << failures << " failed, digest " << std::hex << digest << '\n';
    if (failures > 0)
        std::cout << "HINT: Print a seed's trace with --seed N.\n";
    return failures == 0;
}

#ifdef PG_HA_INJECTS_BUGS
// A broken invariant must harm no other session, so the last bug must violate no other rule in many seeds.
bool find_injected_bugs(std::uint64_t first, std::uint64_t count) {
    constexpr std::uint64_t seeds_for_containment = 300;
    bool has_found_all = true;
    for (std::size_t i = 0; i < injected_bugs.size(); i++) {
        injected_bug = static_cast<InjectedBug>(i + 1);
        std::uint64_t seed = first;
        std::string violation;
        while (violation.empty() && seed < first + count)
            violation = run_seed(seed++, false).violation;
        std::cout << i + 1 << ". " << injected_bugs[i] << "\n    "
                  << (violation.empty() ? "NOT FOUND" : "seed " + std::to_string(seed - 1) + " violates: " + violation)
                  << std::endl;
        has_found_all = has_found_all && !violation.empty();
    }
    for (std::uint64_t seed = first; seed < first + seeds_for_containment; seed++) {
        if (const std::string violation = run_seed(seed, false).violation;
            !violation.empty() && violation != invariants_rule) {
            std::cout << "NOT CONTAINED: seed " << seed << " violates: " << violation << '\n';
            return false;
        }
    }
    return has_found_all;
}
#endif

int run(int argc, char **argv) {
    namespace options = boost::program_options;
    std::uint64_t first = 1;
    std::uint64_t count = 1000;
    options::options_description known("Options");
    known.add_options()("seeds", options::value(&count), "how many seeds to run (default: 1000)");
    known.add_options()("first-seed", options::value(&first), "the first of them (default: 1)");
    known.add_options()("seed", options::value(&first), "run one seed, and print its trace");
#ifdef PG_HA_INJECTS_BUGS
    known.add_options()("injected", "inject each bug in turn, and print the first seed that finds it");
    int bug = 0;
    known.add_options()("inject", options::value(&bug), "inject the bug with this number");
#endif
    options::variables_map given;
    try {
        options::store(options::parse_command_line(argc, argv, known), given);
        options::notify(given);
    } catch (const options::error &error) {
        std::cerr << error.what() << '\n' << known;
        return 2;
    }
#ifdef PG_HA_INJECTS_BUGS
    injected_bug = static_cast<InjectedBug>(bug);
    if (given.contains("injected"))
        return find_injected_bugs(first, count) ? 0 : 1;
#endif
    const bool is_single = given.contains("seed");
    return run_seeds(first, is_single ? 1 : count, is_single) ? 0 : 1;
}

} // namespace

} // namespace pg_ha::router::sim

int main(int argc, char **argv) { return pg_ha::router::sim::run(argc, argv); }
