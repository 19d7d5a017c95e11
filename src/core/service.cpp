// SPDX-License-Identifier: PostgreSQL
#include "service.hpp"

#include "planted.hpp"
#include "wal_safety.hpp"

namespace pg_ha {

FitnessEvidence evidence_from(const LocalState &state, const Probes &probes) {
    FitnessEvidence evidence{probes};
    evidence.standby = state.in_recovery;
    evidence.wal_damaged = wal_is_damaged(state);
    evidence.ready = state.position_known && state.promotable;
    if (state.position.lsn > state.replayed && state.replayed != Lsn::none)
        evidence.replay.backlog = assumed_replay_time(raw(state.position.lsn) - raw(state.replayed));
    return evidence;
}

Fitness verdict_in(const MemberReport &report) {
    return report.fitness ? *report.fitness : assess(evidence_from(report.local, {}));
}

bool is_better_candidate(const Fitness &rival, const Fitness &own) {
    if (rival.candidacy != Candidacy::last_resort || planted(Bug::last_resorts_unranked))
        return rival.can_be_promoted();
    if (rival.has(Defect::data_damaged) != own.has(Defect::data_damaged) && !planted(Bug::damaged_copy_preferred))
        return own.has(Defect::data_damaged);
    const DefectSet theirs = serious_defects(rival);
    const DefectSet ours = serious_defects(own);
    return theirs != ours && (theirs & ~ours) == 0;
}

bool may_replace(const Fitness &standby, const Fitness &primary) {
    if (!is_down(primary) || planted(Bug::last_resort_refused))
        return standby.can_be_promoted();
    return is_better_candidate(standby, primary);
}

Fitness as_unreachable(Fitness primary) {
    primary.defects |= bit_of(Defect::unreachable);
    return primary;
}

// A fit voter that is ahead normally wins by itself. It may not, if it has priority 0 or reaches no majority.
bool fetches_from(const Fitness &own, const Fitness &donor, bool is_overdue) {
    if (own.can_be_promoted())
        return !donor.can_be_promoted() || opens_much_sooner(own, donor) || is_overdue;
    if (own.candidacy == Candidacy::impossible || planted(Bug::last_resort_fetches_nothing))
        return false;
    return donor.candidacy == Candidacy::impossible || (!donor.can_be_promoted() && is_better_candidate(own, donor));
}

} // namespace pg_ha
