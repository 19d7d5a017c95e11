// SPDX-License-Identifier: PostgreSQL
#include "node_rejoin.hpp"

namespace pg_ha {

LocalState rejoining_state(Timeline timeline, Position vouches_from) {
    LocalState state;
    state.position_known = true;
    state.position = {timeline, Lsn::none};
    state.promotable = false;
    state.lost = vouches_from;
    return state;
}

// A running server with damaged WAL has either an LSN, or no timeline.
bool is_rejoining(const LocalState &state) {
    return state.lost.timeline != Timeline::none && state.position.timeline != Timeline::none &&
           state.position.lsn == Lsn::none;
}

Fitness rejoining_fitness() {
    return {.defects = bit_of(Defect::not_ready),
            .detail = "is being rewound or cloned anew",
            .can_serve = false,
            .candidacy = Candidacy::impossible};
}

} // namespace pg_ha
