// SPDX-License-Identifier: PostgreSQL
#include "refusals.hpp"

#include "os/process.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

struct SeveralReasons : Failure {
    SeveralReasons(const std::string &text, const std::vector<Failure> &all)
        : Failure(text, "", all.front().status(), all.front().sqlstate()), reasons(all) {}
    std::vector<Failure> reasons;
};

} // namespace

bool Refusals::check(const std::function<void()> &test) {
    try {
        test();
        return true;
    } catch (const SeveralReasons &several) {
        for (const Failure &reason : several.reasons)
            add(reason);
    } catch (const Failure &failure) {
        add(failure);
    } catch (const std::runtime_error &error) {
        add(error.what(), "");
    }
    os::leave_if_stopped();
    return false;
}

// One cause, such as an unreadable configuration, can fail several checks.
void Refusals::add(const Failure &failure) {
    if (std::ranges::count(reasons_, std::string_view(failure.what()), &Failure::what) == 0)
        reasons_.push_back(failure);
}

void Refusals::raise() const {
    if (reasons_.empty())
        return;
    if (reasons_.size() == 1)
        throw Failure(reasons_.front());
    std::string text = "there are " + std::to_string(reasons_.size()) + " reasons for refusal:";
    for (std::size_t i = 0; i < reasons_.size(); i++) {
        text += "\n\n" + std::to_string(i + 1) + ". " + reasons_[i].what();
        if (!reasons_[i].hint().empty())
            text += "\nHINT:  " + reasons_[i].hint();
    }
    throw SeveralReasons(text, reasons_);
}

void check_all(std::initializer_list<std::function<void()>> tests) {
    Refusals refusals;
    for (const std::function<void()> &test : tests)
        refusals.check(test);
    refusals.raise();
}

} // namespace pg_ha::cli
