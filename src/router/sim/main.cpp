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
            sum[name + "." + label] += count;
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
        add_counters(totals, "sessions_ended", result.counters.sessions_ended);
        add_counters(totals, "interrupted_requests", result.counters.interrupted_requests);
        add_counters(totals, "split_transactions", result.counters.split_transactions);
        add_counters(totals, "replays", result.counters.replays);
    }
    for (const auto &[name, total] : totals)
        std::cout << "  " << name << ": " << total << '\n';
    std::cout << count << " seeds, " << failures << " failed, digest " << std::hex << digest << '\n';
    if (failures > 0)
        std::cout << "HINT: Print a seed's trace with --seed N.\n";
    return failures == 0;
}

int run(int argc, char **argv) {
    namespace options = boost::program_options;
    std::uint64_t first = 1;
    std::uint64_t count = 1000;
    options::options_description known("Options");
    known.add_options()("seeds", options::value(&count), "how many seeds to run (default: 1000)");
    known.add_options()("first-seed", options::value(&first), "the first of them (default: 1)");
    known.add_options()("seed", options::value(&first), "run one seed, and print its trace");
    options::variables_map given;
    try {
        options::store(options::parse_command_line(argc, argv, known), given);
        options::notify(given);
    } catch (const options::error &error) {
        std::cerr << error.what() << '\n' << known;
        return 2;
    }
    const bool is_single = given.contains("seed");
    return run_seeds(first, is_single ? 1 : count, is_single) ? 0 : 1;
}

} // namespace

} // namespace pg_ha::router::sim

int main(int argc, char **argv) { return pg_ha::router::sim::run(argc, argv); }
