// SPDX-License-Identifier: PostgreSQL
//
// Compares members by the clients that they can serve (Service), for switchovers, elections and the WAL relay.
//
// A verdict must never make the service worse than it would be without verdicts. So it counts against a member only
// where another member, or the present primary, serves at least as many clients.
#pragma once

#include "message.hpp"

namespace pg_ha {

// The evidence that heartbeats of every release carry.
FitnessEvidence evidence_from(const LocalState &state, const Probes &probes);

// A release before 1.2 sends no verdict, and is judged by its WAL.
Fitness verdict_in(const MemberReport &report);

// True if a primary that gives this service may switch over to the standby.
bool may_replace(const Fitness &standby, Service of_primary);

// True if a candidate with the verdict `own` can rely on this rival: it is fit, or serves more clients.
bool is_better_candidate(const Fitness &rival, const Fitness &own);

// True if a candidate fetches the WAL of a voter that is ahead, instead of leaving the election to that voter.
// `is_overdue`: that voter has had the time to win.
bool fetches_from(const Fitness &own, const Fitness &donor, bool is_overdue);

} // namespace pg_ha
