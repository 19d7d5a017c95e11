// SPDX-License-Identifier: PostgreSQL
#include "compared_standbys.hpp"

#include "client/wait.hpp"
#include "os/process.hpp"

#include <future>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds replay_stall_timeout{60};

// It ends the wait for a standby that hangs while no other is left. The list of a million files has to fit in.
constexpr std::chrono::minutes standby_answer_timeout{5};

} // namespace

void leave_out(ComparedMember &standby, const std::string &problem) {
    standby.problem = problem;
    standby.connection.reset();
}

std::string flush_wal(Connection &primary) {
    return primary.session.value("SELECT " + primary.schema + "ha_flush_wal()");
}

void await_replay_of(Session &standby, const std::string &lsn) {
    std::string replayed;
    bool has_all = false;
    const auto has_advanced = [&] {
        const Answer now = standby.ask("SELECT l AS lsn, l >= $1::pg_catalog.pg_lsn AS has_all"
                                       " FROM pg_catalog.pg_last_wal_replay_lsn() l"
                                       " WHERE pg_catalog.pg_is_in_recovery()",
                                       {lsn});
        if (now.rows() == 0)
            throw Failure("it has become the primary");
        has_all = now.is_true(0, "has_all");
        return std::exchange(replayed, now.text(0, "lsn")) != now.text(0, "lsn");
    };
    auto deadline = std::chrono::steady_clock::now();
    (void)poll_until(no_timeout, [&] {
        if (has_advanced())
            deadline = std::chrono::steady_clock::now() + replay_stall_timeout;
        return has_all || std::chrono::steady_clock::now() >= deadline;
    });
    if (!has_all)
        throw Failure("its WAL replay has not advanced for 60 s");
}

ComparedStandbys::ComparedStandbys(std::vector<ComparedMember *> members, WaitReport report_wait)
    : members_(std::move(members)), allowances_(members_.size()), report_wait_(std::move(report_wait)) {
    for (ComparedMember *member : members_)
        if (member->connection)
            member->connection->session.set_answer_timeout(standby_answer_timeout);
}

bool ComparedStandbys::are_all_left_out() const {
    return std::ranges::none_of(members_, [](const ComparedMember *member) { return member->connection.has_value(); });
}

void ComparedStandbys::run(const std::string &action, const Step &step) {
    first_done_ = Clock::time_point::max();
    const Clock::time_point report_at = Clock::now() + silent_wait;
    std::vector<std::future<void>> threads;
    threads.reserve(size());
    for (std::size_t index = 0; index < size(); index++)
        threads.push_back(std::async(std::launch::async, [&, index] { run_on(index, action, step); }));
    for (std::size_t index = 0; index < size(); index++)
        if (threads[index].wait_until(report_at) == std::future_status::timeout)
            report_wait_(members_[index]->address.name + " to " + action);
    for (std::future<void> &thread : threads)
        thread.get();
}

void ComparedStandbys::run_on(std::size_t index, const std::string &action, const Step &step) {
    ComparedMember &member = *members_[index];
    if (!member.connection)
        return;
    Connection &connection = *member.connection;
    const Clock::duration allowed = allowances_[index].next_step(Clock::now() - began_);
    connection.session.set_wait_check([this, allowed, action, name = member.address.name] {
        if (Clock::now() - allowed > first_done_.load())
            throw Failure("it took much longer than another standby to " + action +
                          "; compare it alone with --member " + name);
    });
    try {
        step(index, connection);
    } catch (const Failure &failure) {
        leave_out(member, failure.what());
        return;
    }
    const Clock::time_point now = Clock::now();
    Clock::time_point first = Clock::time_point::max();
    const bool is_first = first_done_.compare_exchange_strong(first, now);
    if (!is_first)
        allowances_[index].charge(now - first);
}

} // namespace pg_ha::cli
