// SPDX-License-Identifier: PostgreSQL
#include "readiness_watch.hpp"

#include "client_profile.hpp"
#include "shared/guc.hpp"
#include "shared/logical_slots.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlogrecovery.h"
}

#include <algorithm>
#include <cstring>

namespace pg_ha {

namespace {

// Without a free worker slot there is no new report, and an old finding must not outlive its fix for long.
constexpr Duration report_lifetime = std::chrono::minutes(2);
constexpr Duration weak_commit_memory = std::chrono::minutes(1);

bool may_become_primary() { return guc_voter && guc_failover_priority > 0; }

// Read replicas that could be a cluster of their own are a second site, which "pg_hactl site" would promote.
bool is_at_second_site(const Status &status) {
    const auto replicas =
        std::ranges::count_if(status.members, [](const MemberStatus &row) { return row.report.reads_only; });
    const bool has_witness = std::ranges::any_of(
        status.members, [](const MemberStatus &row) { return row.member.kind == MemberKind::witness; });
    return !guc_voter && guc_failover_priority > 0 && recovery_min_apply_delay == 0 &&
           replicas >= (has_witness ? 2 : 3);
}

bool commits_are_weak_by_default() {
    return synchronous_commit < SYNCHRONOUS_COMMIT_REMOTE_FLUSH && !guc_require_synchronous_commit;
}

std::string differing_entries(const ClientProfile &own, const std::vector<std::uint16_t> &theirs) {
    std::string names;
    for (std::size_t i = 0; i < std::min(client_profile_entries.size(), theirs.size()); i++)
        if (own[i] != 0 && theirs[i] != 0 && own[i] != theirs[i])
            names.append(names.empty() ? "" : ", ").append(client_profile_entries[i]);
    return names;
}

// The events worker reads the certificates that this server has loaded. Empty if none has expired.
std::string expired_certificate(const HealthTable &health) {
    const auto is_expiry = [](const HealthRow &row) { return std::strcmp(row.name, "certificate_seconds_left") == 0; };
    const HealthRow *row = std::ranges::find_if(health.rows, is_expiry);
    return row != std::end(health.rows) && row->value <= 0 ? row->problem : "";
}

} // namespace

// Nothing here can raise: the calls into PostgreSQL read shared memory.
void ReadinessWatch::update(const Status &status, Instant now) {
    if (ReadinessReport fresh; shared->readiness.version() % 2 == 0 && shared->readiness.read(&fresh) != 0)
        report_ = fresh;
    if (now - Instant{std::chrono::nanoseconds(report_.taken_ns)} > report_lifetime)
        report_ = {};
    findings_.clear();
    for (int i = 0; i < report_.count; i++)
        findings_.push_back({static_cast<Defect>(report_.findings[i].defect), report_.findings[i].detail});
    if (HealthTable fresh; shared->health.version() % 2 == 0 && shared->health.read(&fresh) != 0)
        expired_certificate_ = expired_certificate(fresh);
    if (!expired_certificate_.empty())
        findings_.push_back({Defect::certificate_expired, "reports that " + expired_certificate_});
    for_peers_ = {};
    for (const std::uint64_t member : report_.refused_by)
        if (member != 0)
            for_peers_.refused_by.push_back(static_cast<NodeId>(member));

    const bool is_standby = RecoveryInProgress();
    if (!is_standby) {
        for_peers_.profile.assign(report_.profile.begin(), report_.profile.begin() + client_profile_entries.size());
        for_peers_.round = report_.round;
        for_peers_.weak_commits = has_weak_commits(now);
    }
    pg_atomic_write_u32(&shared->weak_commits, is_standby
                                                   ? outside_board().said_by(status.primary).readiness.weak_commits
                                                   : for_peers_.weak_commits);
    if (report_.round != 0 && (may_become_primary() || is_at_second_site(status))) {
        count_refusals(status);
        if (is_standby)
            compare_with_primary(status);
        if (commits_are_weak_by_default() && !status.configuration.sync.set.empty())
            findings_.push_back(
                {Defect::weak_commits, "has synchronous_commit below on, so a failover can lose commits"});
    }
    if (is_standby)
        compare_slots(status);
    std::erase_if(findings_, [this](const Finding &found) { return (report_.ignored & bit_of(found.defect)) != 0; });
}

// Two peers try to log in to each member. If one gets in, the fault is with the other.
void ReadinessWatch::count_refusals(const Status &status) {
    const auto self = std::ranges::find_if(status.members, &MemberStatus::self);
    if (self == status.members.end())
        return;
    long peers = 0;
    long refused = 0;
    for (const MemberStatus &row : status.members) {
        if (row.self || row.member.kind != MemberKind::data || row.liveness != Liveness::alive)
            continue;
        peers++;
        refused += std::ranges::count(outside_board().said_by(row.member.id).readiness.refused_by, self->member.id);
    }
    if (refused > 0 && refused >= std::min(peers, 2L))
        findings_.push_back(
            {Defect::refuses_members, "refuses the other members' login, so none could stream from it"});
}

// A difference matters most in an election, so the last primary's profile counts until there is another.
void ReadinessWatch::compare_with_primary(const Status &status) {
    const Member *primary = status.configuration.find(status.primary);
    if (SharedReadiness said = outside_board().said_by(status.primary).readiness; primary && !said.profile.empty()) {
        of_primary_ = std::move(said);
        primary_name_ = primary->name;
    }
    const std::string names = differing_entries(report_.profile, of_primary_.profile);
    if (names.empty())
        return difference_.reset();
    if (!difference_)
        difference_ = {report_.round, of_primary_.round};
    if (difference_->own_round != report_.round && difference_->primary_round != of_primary_.round)
        findings_.push_back({Defect::config_differs, "differs from " + primary_name_ + " in " + names});
}

// The last primary's slots count until there is another. A physical slot is no defect, because it cannot take long.
void ReadinessWatch::compare_slots(const Status &status) {
    if (const Outside said = outside_board().said_by(status.primary); said.slots) { // only a primary sends those
        logical_slots_ = said.logical_slots.for_failover;
        physical_slots_.clear();
        for (const OuterSlot &slot : *said.slots)
            physical_slots_.push_back(slot_key(slot.name));
    }
    const std::vector<std::uint32_t> &copies = outside_board().own().logical_slots.copies;
    const auto is_missing = [&copies](std::uint32_t key) { return std::ranges::count(copies, key) == 0; };
    const auto missing = std::ranges::count_if(logical_slots_, is_missing);
    missing_slots_ = static_cast<unsigned>(missing + std::ranges::count_if(physical_slots_, is_missing));
    if (missing > 0 && may_become_primary() && recovery_min_apply_delay == 0)
        findings_.push_back({Defect::lacks_slots, "has no finished copy of " + std::to_string(missing) +
                                                      " of the primary's logical replication slots"});
}

// A role, a database or a session may have its own synchronous_commit, which shows only in its commits.
bool ReadinessWatch::has_weak_commits(Instant now) {
    const std::uint64_t count = pg_atomic_read_u64(&shared->unprotected_commits);
    if (std::exchange(unprotected_commits_, count) != count)
        weak_until_ = now + weak_commit_memory;
    return commits_are_weak_by_default() || now < weak_until_;
}

} // namespace pg_ha
