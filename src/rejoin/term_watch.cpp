// SPDX-License-Identifier: PostgreSQL
#include "term_watch.hpp"

#include "driver/state_file.hpp"

#include <chrono>
#include <exception>
#include <optional>

namespace pg_ha::rejoin {

namespace {

constexpr std::chrono::milliseconds term_check_interval{200};

// Nothing if the state file cannot be read. The member has no voter then.
std::optional<DurableState> stored_state(const std::string &state_directory) {
    try {
        const StateView view = read_state(state_directory);
        return view.condition == StateCondition::valid ? std::optional(view.state) : std::nullopt;
    } catch (const std::exception &) {
        return std::nullopt;
    }
}

// The term of the newest primary that the member knows.
Term primary_term(const std::optional<DurableState> &state) {
    return state ? state->configuration.version.term : Term::none;
}

} // namespace

os::Interruption watch_term(const std::string &state_directory, const std::string &source) {
    const Term first = primary_term(stored_state(state_directory));
    auto due = std::chrono::steady_clock::now();
    return os::Interruption([state_directory, source, first, due]() mutable -> std::string {
        const auto now = std::chrono::steady_clock::now();
        if (first == Term::none || now < due)
            return "";
        due = now + term_check_interval;
        const std::optional<DurableState> state = stored_state(state_directory);
        if (!state || primary_term(state) <= first)
            return "";
        const Member *primary = state->configuration.find(state->configuration.recorded_by);
        if (primary != nullptr && primary->name == source)
            return "";
        return "term " + std::to_string(raw(primary_term(state))) + " has begun";
    });
}

} // namespace pg_ha::rejoin
