// SPDX-License-Identifier: PostgreSQL
#include "wait.hpp"

#include "os/process.hpp"

#include <algorithm>
#include <thread>

namespace pg_ha {
inline namespace client {

// The pause grows with the time that has passed, so a short wait ends promptly and a long one costs the server little.
bool poll_until(std::chrono::milliseconds timeout, const std::function<bool()> &is_done) {
    using std::chrono::milliseconds;
    const auto start = std::chrono::steady_clock::now();
    while (!is_done()) {
        os::leave_if_stopped();
        const auto waited = std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - start);
        if (waited >= timeout)
            return false;
        std::this_thread::sleep_for(std::clamp(waited / 20, milliseconds(2), milliseconds(200)));
    }
    return true;
}

} // namespace client
} // namespace pg_ha
