// SPDX-License-Identifier: PostgreSQL
//
// Collects the reasons to refuse an upgrade, so that one run reports all of them.
#pragma once

#include "client/failure.hpp"
#include "journal.hpp"

#include <functional>

namespace pg_ha::cli {

class UpgradeObstacles {
public:
    // An obstacle that several members have is listed once.
    void add(const std::string &text, const std::string &hint, const std::string &member = "");

    // Adds the error that the check throws, and then returns false.
    bool attempt(const std::function<void()> &check);

    [[nodiscard]] const std::vector<UpgradeObstacle> &all() const { return all_; }

    // Throws one Failure for all, with the exit status of the first.
    void refuse_if_any() const;

private:
    std::vector<UpgradeObstacle> all_;
    ExitStatus status_ = exit_failed;
};

} // namespace pg_ha::cli
