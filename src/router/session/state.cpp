// SPDX-License-Identifier: PostgreSQL
#include "state.hpp"

#include <array>

namespace pg_ha::router {

namespace {

template <class... States> constexpr unsigned set_of(States... states) {
    return ((1U << static_cast<unsigned>(states)) | ... | 0U);
}

struct StateRow {
    std::string_view name;
    unsigned successors;
};

constexpr auto state_table = [] {
    using enum State;
    constexpr unsigned detached = set_of(idle, waiting, attaching, ended);
    return std::to_array<StateRow>({
        {"logging_in", set_of(idle, forwarding, ended)},
        {"idle", detached | set_of(forwarding, routing, replaying)},
        {"waiting", detached | set_of(replaying)},
        {"attaching", detached | set_of(forwarding, replaying)},
        {"forwarding", detached | set_of(routing, resolving)},
        {"routing", detached | set_of(reading)},
        {"reading", detached | set_of(routing)},
        {"resolving", detached | set_of(replaying)},
        {"replaying", detached | set_of(forwarding)},
        {"ended", set_of()},
    });
}();

} // namespace

std::string_view name_of(State state) { return state_table[static_cast<std::size_t>(state)].name; }

bool may_change(State from, State to) {
    return (state_table[static_cast<std::size_t>(from)].successors & set_of(to)) != 0;
}

} // namespace pg_ha::router
