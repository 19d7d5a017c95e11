// SPDX-License-Identifier: PostgreSQL
#include "obstacles.hpp"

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
    if (all_.empty())
        return;
    if (all_.size() == 1)
        throw Failure(all_.front().message(), all_.front().hint, status_);
    std::string text = "the upgrade is refused for " + std::to_string(all_.size()) + " reasons:\n";
    for (std::size_t index = 0; index < all_.size(); index++) {
        text += "\n" + std::to_string(index + 1) + ". " + all_[index].message() + "\n";
        if (!all_[index].hint.empty())
            text += "   Fix: " + all_[index].hint + "\n";
    }
    throw Failure(text, "Fix each of them, and run the command again.", status_);
}

} // namespace pg_ha::cli
