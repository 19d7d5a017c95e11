// SPDX-License-Identifier: PostgreSQL
#include "wait.hpp"

#include "os/process.hpp"

#include <algorithm>
#include <thread>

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

} // namespace client
} // namespace pg_ha
