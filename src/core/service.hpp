// SPDX-License-Identifier: PostgreSQL
//
// Compares the verdicts of two members, for resignations, switchovers, elections and the WAL relay.
//
// A member yields only to one that is known to be better. A defect's name does not say how many clients it affects, so
// different defects are not ranked. An intact copy must never yield to a damaged one, whose WAL would overwrite it.
#pragma once

#include "message.hpp"

namespace pg_ha {

// The evidence that follows from the state of the WAL, and from the probes.
FitnessEvidence evidence_from(const LocalState &state, const Probes &probes);

// A report without a verdict, such as that of a witness, is judged by its WAL.
Fitness verdict_in(const MemberReport &report);

// True if the rival is fit, or alone has intact data, or has only a part of this member's serious defects.
bool is_better_candidate(const Fitness &rival, const Fitness &own);

// True if the primary may yield to the standby. A primary that may still serve some clients needs a fit standby.
bool may_replace(const Fitness &standby, const Fitness &primary);

// The verdict that the primary would have if no client could connect to it.
Fitness as_unreachable(Fitness primary);

// True if a candidate fetches the WAL of a voter that is ahead, instead of leaving the election to that voter.
// `is_overdue`: that voter has had the time to win.
bool fetches_from(const Fitness &own, const Fitness &donor, bool is_overdue);

} // namespace pg_ha
