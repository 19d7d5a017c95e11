// SPDX-License-Identifier: PostgreSQL
//
// The standbys of pg_hactl verify, which take each step together. A standby that fails or keeps the others waiting is
// left out from then on. It must never be left out without a `problem`.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "delay_allowance.hpp"
#include "driver/page_digest.hpp"
#include "wal_summary.hpp"

#include <atomic>
#include <map>

namespace pg_ha::cli {

struct WrongPage {
    std::uint64_t block = 0;
    PageDigest digest;
};

struct ComparedMember {
    Address address;

    // Absent once the member is left out.
    std::optional<Connection> connection;

    // Why not all of the member's pages were compared. Empty if they were.
    std::string problem;

    // The first wrong page of each relation.
    std::map<RelationId, WrongPage> wrong;

    // The first page of each relation that differs from another member's, with no evidence for either.
    std::map<RelationId, WrongPage> undecided;

    [[nodiscard]] bool has_difference() const { return !wrong.empty() || !undecided.empty(); }
    [[nodiscard]] bool is_intact() const { return !has_difference() && problem.empty(); }
};

void leave_out(ComparedMember &standby, const std::string &problem);

// Receives what the command is waiting for, such as "db3 to read its pages".
using WaitReport = std::function<void(const std::string &)>;

// A shorter wait is not reported.
inline constexpr std::chrono::seconds silent_wait{3};

// Flushes the primary's WAL, and returns its end.
std::string flush_wal(Connection &primary);

// Throws Failure if the server is no standby, or if its WAL replay stalls.
void await_replay_of(Session &standby, const std::string &lsn);

class ComparedStandbys {
public:
    using Step = std::function<void(std::size_t index, Connection &)>;

    ComparedStandbys(std::vector<ComparedMember *> members, WaitReport report_wait);

    // Runs `step` in a thread for each standby that is not left out. `action` completes "waiting for db3 to".
    void run(const std::string &action, const Step &step);

    // A standby keeps its index when it is left out.
    [[nodiscard]] std::size_t size() const { return members_.size(); }
    ComparedMember &operator[](std::size_t index) { return *members_[index]; }

    [[nodiscard]] bool are_all_left_out() const;

private:
    using Clock = std::chrono::steady_clock;

    void run_on(std::size_t index, const std::string &action, const Step &step);

    std::vector<ComparedMember *> members_;
    std::vector<DelayAllowance> allowances_;
    WaitReport report_wait_;
    Clock::time_point began_ = Clock::now();

    // When the first standby completed the current step. It is in the far future until then.
    std::atomic<Clock::time_point> first_done_;
};

} // namespace pg_ha::cli
