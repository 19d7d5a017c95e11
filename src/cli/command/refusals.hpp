// SPDX-License-Identifier: PostgreSQL
//
// Collects the failures of independent checks, so that one run of a command reports all reasons for its refusal.
#pragma once

#include "client/failure.hpp"

#include <functional>
#include <vector>

namespace pg_ha::cli {

class Refusals {
public:
    // Records the Failure that `test` throws, or all reasons of a nested raise().
    void check(const std::function<void()> &test);
    void add(const Failure &failure);

    // Throws a single reason as it is, and several as one Failure with the exit status of the first.
    void raise() const;

private:
    std::vector<Failure> reasons_;
};

// Runs all of the tests, and raises their failures.
void check_all(std::initializer_list<std::function<void()>> tests);

} // namespace pg_ha::cli
