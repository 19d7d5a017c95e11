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
    // Records the error that `test` throws, or all reasons of a nested raise(). Returns true if there is none.
    bool check(const std::function<void()> &test);
    void add(const Failure &failure);
    void add(const std::string &text, const std::string &hint) { add(Failure(text, hint)); }

    [[nodiscard]] const std::vector<Failure> &all() const { return reasons_; }

    // Throws a single reason as it is, and several as one Failure with the exit status of the first.
    void raise() const;

private:
    std::vector<Failure> reasons_;
};

// Runs all of the tests, and raises their failures.
void check_all(std::initializer_list<std::function<void()>> tests);

} // namespace pg_ha::cli
