// SPDX-License-Identifier: PostgreSQL
//
// The independent ledger: what clients were told, kept where no server can touch it.  This header is what its
// parts share: clock, options, and the file in which each attempt has a line with begin, end, server, timeline
// and outcome.  All clocks are CLOCK_BOOTTIME of this one machine.
//
// It must never guess: an attempt without an answer is unknown, its id is not used again, and it counts
// neither as lost nor as acknowledged.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace ledger {

using Nanoseconds = std::int64_t;
constexpr Nanoseconds millisecond = 1'000'000;
constexpr Nanoseconds second = 1000 * millisecond;

inline std::atomic<bool> stop_requested{false};
inline std::atomic<Nanoseconds> last_attention{0}; // the start, SIGUSR1, or the first row on a timeline

Nanoseconds now();
[[noreturn]] void fail(const std::string &text);

struct Options {
    std::string command;
    std::vector<std::string> hosts; // "host:port"
    std::vector<std::string> files;
    std::string user = "postgres";
    std::string database = "postgres";
    std::string table = "ledger";
    std::string synchronous_commit = "on";
    std::int64_t sessions = 4;  // per server
    std::int64_t pipelined = 1; // of these
    std::int64_t first_id = 1;
    std::int64_t pause_us = 2000;
    std::int64_t rest_factor = 1;
    std::int64_t connect_ms = 500; // how long a session waits to be let in, the first time
    Nanoseconds after = 0;

    std::int64_t accounts = 0;             // rows of pgbench_accounts that transactions also work on
    std::optional<std::int64_t> stand_ins; // at most, for silent sessions; by default one for each
};

std::string conninfo_of(const std::string &address, const Options &options);
// Of the first of them that can write.
std::string conninfo_of(const std::vector<std::string> &addresses, const Options &options);
// Inserts the id; answers with the number of the timeline that it was written on, and the newest other id that it sees.
std::string insert_of(std::int64_t id, const Options &options);

enum class Outcome : char { acknowledged = 'A',
                            unknown = 'U',
                            refused = 'R', // by a server that has acknowledged before: it must not be there
                            seen = 'S' };  // an earlier row, by an acknowledged statement: it must stay

class File {
public:
    explicit File(const std::string &path);
    ~File();
    File(const File &) = delete;
    File &operator=(const File &) = delete;

    void add(std::int64_t id, const std::string &address, Nanoseconds begin, std::int64_t timeline, Outcome outcome);
    // Whole lines only, so that readers and whoever kills this process never leave half a one.
    void flush();

private:
    int fd_;
    std::string waiting_;
};

int run(const Options &options); // everywhere.cpp
int application(const Options &options);
int outage(const Options &options); // verdict.cpp
int gap(const Options &options);
int verify(const Options &options);

} // namespace ledger
