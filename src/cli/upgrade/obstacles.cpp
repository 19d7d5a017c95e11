// SPDX-License-Identifier: PostgreSQL
#include "obstacles.hpp"

#include "cli/command/refusals.hpp"
#include "os/process.hpp"

#include <algorithm>

namespace pg_ha::cli {

void UpgradeObstacles::add(const std::string &text, const std::string &hint, const std::string &member) {
    const auto same =
        std::ranges::find_if(all_, [&](const UpgradeObstacle &one) { return one.text == text && one.hint == hint; });
    if (same == all_.end())
        all_.push_back({text, hint, member});
    else if (!member.empty())
        same->members += ", " + member;
}

bool UpgradeObstacles::attempt(const std::function<void()> &check) {
    try {
        check();
        return true;
    } catch (const Failure &failure) {
        if (all_.empty())
            status_ = failure.status();
        add(failure.what(), failure.hint());
    } catch (const std::runtime_error &error) {
        add(error.what(), "");
    }
    os::leave_if_stopped();
    return false;
}

void UpgradeObstacles::refuse_if_any() const {
    Refusals refusals;
    for (const UpgradeObstacle &obstacle : all_)
        refusals.add(Failure(obstacle.message(), obstacle.hint, status_));
    refusals.raise();
}

} // namespace pg_ha::cli
