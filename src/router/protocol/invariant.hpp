// SPDX-License-Identifier: PostgreSQL
//
// The router's assertions, which are always on.
#pragma once

#include "router/sim/injected_bugs.hpp"

#include <stdexcept>

namespace pg_ha::router {

// The relay catches it, logs it, and ends its own session without a message. All other sessions continue.
struct BrokenInvariant : std::logic_error {
    using std::logic_error::logic_error;
};

inline void invariant(bool holds, const char *rule) {
    if (!holds)
        throw BrokenInvariant(rule);
}

} // namespace pg_ha::router
