// SPDX-License-Identifier: PostgreSQL
//
// How a client program waits for a condition.
#pragma once

#include <chrono>
#include <functional>

namespace pg_ha {
inline namespace client {

inline constexpr std::chrono::milliseconds no_timeout = std::chrono::milliseconds::max();

// Returns false if `is_done` is still false after the timeout. Throws os::Stopped after Ctrl-C.
[[nodiscard]] bool poll_until(std::chrono::milliseconds timeout, const std::function<bool()> &is_done);

} // namespace client
} // namespace pg_ha
