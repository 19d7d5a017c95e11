// SPDX-License-Identifier: PostgreSQL
//
// How a client program waits for a condition.
#pragma once

#include <chrono>
#include <functional>
#include <string>

namespace pg_ha {
inline namespace client {

inline constexpr std::chrono::milliseconds no_timeout = std::chrono::milliseconds::max();

// Returns false if `is_done` is still false after the timeout. Throws os::Stopped after Ctrl-C.
[[nodiscard]] bool poll_until(std::chrono::milliseconds timeout, const std::function<bool()> &is_done);

struct Wait {
    std::chrono::milliseconds timeout;
    std::string hint{};
    std::string lead{};   // of the error message, before the last obstacle
    bool reports = false; // prints each obstacle that is new, once a second has passed
};

// Repeats `obstacle` until it returns an empty text. A Failure counts as an obstacle. Throws one after the timeout.
void wait_for_none(const std::function<std::string()> &obstacle, const Wait &wait);

// Repeats `attempt` until it succeeds, and reports each new failure. Throws the last Failure after `timeout`, unless
// that is zero.
void repeat_until_done(std::chrono::seconds timeout, const std::function<void()> &attempt);

// flock() without waiting. `path` is for the error message.
[[nodiscard]] bool try_lock(int descriptor, int mode, const std::string &path);

} // namespace client
} // namespace pg_ha
