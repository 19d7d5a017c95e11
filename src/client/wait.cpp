// SPDX-License-Identifier: PostgreSQL
#include "wait.hpp"

#include "failure.hpp"
#include "os/descriptor.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <cerrno>
#include <iostream>
#include <sys/file.h>
#include <thread>
#include <utility>

namespace pg_ha {
inline namespace client {

// The pause grows with the time that has passed, so a short wait ends promptly and a long one costs the server little.
// It is also as long as the last check, which may open sessions on several servers.
bool poll_until(std::chrono::milliseconds timeout, const std::function<bool()> &is_done) {
    using std::chrono::milliseconds;
    const auto start = std::chrono::steady_clock::now();
    const auto elapsed = [start] {
        return std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - start);
    };
    for (milliseconds before{0}; !is_done(); before = elapsed()) {
        os::leave_if_stopped();
        const milliseconds waited = elapsed();
        if (waited >= timeout)
            return false;
        std::this_thread::sleep_for(
            std::clamp(std::max(waited / 20, waited - before), milliseconds(2), milliseconds(500)));
    }
    return true;
}

void wait_for_none(const std::function<std::string()> &obstacle, const Wait &wait) {
    const auto report_from = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    std::string reason;
    std::string reported;
    const auto is_gone = [&] {
        try {
            reason = obstacle();
        } catch (const Failure &failure) {
            reason = failure.what();
        }
        if (wait.reports && !reason.empty() && std::chrono::steady_clock::now() >= report_from &&
            reason != std::exchange(reported, reason))
            std::cout << "  waiting: " << reason << std::endl;
        return reason.empty();
    };
    if (!poll_until(wait.timeout, is_gone))
        throw Failure(wait.lead + reason, wait.hint);
}

void repeat_until_done(std::chrono::seconds timeout, const std::function<void()> &attempt) {
    constexpr int pause_seconds_max = 15;
    using Clock = std::chrono::steady_clock;
    const Clock::time_point end = timeout.count() == 0 ? Clock::time_point::max() : Clock::now() + timeout;
    std::string reported;
    for (int pause = 1;; pause = std::min(pause + 1, pause_seconds_max)) {
        try {
            return attempt();
        } catch (const Failure &failure) {
            if (failure.status() == exit_misused || Clock::now() >= end)
                throw;
            const std::string text = failure.what() + (failure.hint().empty() ? "" : "\nHINT:  " + failure.hint());
            if (text != reported)
                std::cerr << "waiting: " << text << "\n";
            reported = text;
        }
        (void)poll_until(std::chrono::seconds(pause), [end] { return Clock::now() >= end; });
    }
}

bool try_lock(int descriptor, int mode, const std::string &path) {
    const bool is_locked = ::flock(descriptor, mode | LOCK_NB) == 0;
    if (!is_locked && errno != EWOULDBLOCK && errno != EINTR)
        fail("lock", path);
    return is_locked;
}

} // namespace client
} // namespace pg_ha
