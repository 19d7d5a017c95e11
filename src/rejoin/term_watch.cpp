// SPDX-License-Identifier: PostgreSQL
#include "term_watch.hpp"

#include "driver/state_file.hpp"

#include <chrono>
#include <exception>

namespace pg_ha::rejoin {

namespace {

constexpr std::chrono::milliseconds term_check_interval{200};

// Term::none if the state file cannot be read. The member has no voter then.
Term stored_term(const std::string &state_directory) {
    try {
        const StateView view = read_state(state_directory);
        return view.condition == StateCondition::valid ? view.state.term : Term::none;
    } catch (const std::exception &) {
        return Term::none;
    }
}

} // namespace

os::Interruption watch_term(const std::string &state_directory) {
    const Term first = stored_term(state_directory);
    auto due = std::chrono::steady_clock::now();
    return os::Interruption([state_directory, first, due]() mutable -> std::string {
        const auto now = std::chrono::steady_clock::now();
        if (first == Term::none || now < due)
            return "";
        due = now + term_check_interval;
        const Term term = stored_term(state_directory);
        return term > first ? "term " + std::to_string(raw(term)) + " has begun" : "";
    });
}

} // namespace pg_ha::rejoin
