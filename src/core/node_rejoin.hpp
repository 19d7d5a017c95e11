// SPDX-License-Identifier: PostgreSQL
//
// A member that votes while it is being rewound or re-cloned.
//
// Such a member has no readable WAL, but may have acknowledged commits. That is the case of I11 with all WAL lost,
// so it reports that, and elections need no rule of their own. is_rejoining() only selects the right words, and keeps
// the member from following a primary.
#pragma once

#include "message.hpp"

namespace pg_ha {

// `timeline` is that of the WAL that is being replaced. The member's vote counts toward the sync set only for a
// candidate at `vouches_from` or later, which must cover all that the member has ever acknowledged.
LocalState rejoining_state(Timeline timeline, Position vouches_from);

// True of rejoining_state(), also after it has been sent in a report.
bool is_rejoining(const LocalState &state);

// The reason and the verdict of such a member.
Fitness rejoining_fitness();

} // namespace pg_ha
