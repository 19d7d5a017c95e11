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

bool may_replace(const Fitness &standby, Service of_primary) {
    return standby.can_be_promoted() || (service_of(standby) > of_primary && !planted(Bug::last_resort_refused));
}

bool is_better_candidate(const Fitness &rival, const Fitness &own) {
    return rival.can_be_promoted() || (service_of(rival) > service_of(own) && !planted(Bug::last_resorts_unranked));
}

// A fit voter that is ahead normally wins by itself. It may not, if it has priority 0 or reaches no majority.
bool fetches_from(const Fitness &own, const Fitness &donor, bool is_overdue) {
    if (own.can_be_promoted())
        return !donor.can_be_promoted() || opens_much_sooner(own, donor) || is_overdue;
    if (own.candidacy == Candidacy::impossible || planted(Bug::last_resort_fetches_nothing))
        return false;
    return donor.candidacy == Candidacy::impossible || service_of(own) > service_of(donor);
}

} // namespace pg_ha
