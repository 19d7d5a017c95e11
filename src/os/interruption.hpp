// SPDX-License-Identifier: PostgreSQL
//
// A condition that ends this thread's waits for other programs and servers, besides a request to stop.
#pragma once

#include <functional>
#include <string>

namespace pg_ha::os {

// While it exists, leave_if_stopped() throws std::runtime_error as soon as `check` has returned a reason, and run()
// ends its program first. `check` must not throw. Only the innermost Interruption counts.
class Interruption {
public:
    explicit Interruption(std::function<std::string()> check);
    ~Interruption();
    Interruption(const Interruption &) = delete;
    Interruption &operator=(const Interruption &) = delete;

    // Empty while waits may continue.
    static std::string reason();

private:
    std::function<std::string()> check_;
    std::string reason_;
    Interruption *outer_;
};

} // namespace pg_ha::os
