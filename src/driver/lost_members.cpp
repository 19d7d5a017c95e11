// SPDX-License-Identifier: PostgreSQL
#include "lost_members.hpp"

#include "core/quorum.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

// One WAL segment, as the core demands of a new voter.
constexpr std::uint64_t caught_up_bytes = std::uint64_t{16} << 20U;

// In a quiet cluster, only the time shows that a standby's replay is delayed.
constexpr std::int64_t caught_up_ms = 10000;

using Rows = std::vector<const MemberStatus *>;

bool is_data(const MemberStatus &row) { return row.member.kind == MemberKind::data; }

// A server that is being rewound or re-cloned may be down, but its helper reports to the primary.
bool is_lost(const MemberStatus &row) {
    return row.liveness == Liveness::unreachable && row.reason_codes.find("rewinding") == std::string::npos &&
           row.reason_codes.find("recloning") == std::string::npos;
}

bool follows(const Status &status, const MemberStatus &row) {
    if (row.self)
        return true;
    if (row.liveness != Liveness::alive || row.report.role != Role::standby || row.report.term != status.term ||
        row.report.cannot_save)
        return false;
    return !is_data(row) || (row.report.local.streaming && row.lag_bytes >= 0 &&
                             static_cast<std::uint64_t>(row.lag_bytes) < caught_up_bytes);
}

bool wants_vote(const MemberStatus &row) { return !row.member.voter && !row.report.reads_only; }

// Whether this member could take over the duties of a voter now.
bool is_ready(const Status &status, const MemberStatus &row) {
    if (row.self)
        return true;
    if (row.report.reads_only || row.fenced || !follows(status, row))
        return false;
    const LocalState &local = row.report.local;
    return !is_data(row) ||
           (raw(local.replayed) + caught_up_bytes > raw(local.position.lsn) && row.lag_ms < caught_up_ms &&
            row.fitness && row.fitness->can_be_promoted() && !row.fitness->has(Defect::replay_paused));
}

// A member can replace one of the same rank or a lower one.
enum class Rank : std::uint8_t {
    witness,
    copy, // failover_priority 0
    candidate,
};

Rank rank_of(const Member &member) {
    if (member.kind != MemberKind::data)
        return Rank::witness;
    return member.priority == 0 ? Rank::copy : Rank::candidate;
}

// Whether each of those that go has a replacement of its own among those that come.
bool are_replaced(std::vector<Rank> going, std::vector<Rank> coming) {
    std::ranges::sort(going, std::greater{});
    std::ranges::sort(coming, std::greater{});
    return going.size() <= coming.size() && std::equal(going.begin(), going.end(), coming.begin(), std::less_equal{});
}

// The ready learner of the highest rank.
const MemberStatus *find_replacement(const Status &status, bool accepts_witness) {
    const MemberStatus *found = nullptr;
    for (const MemberStatus &row : status.members)
        if (!row.member.voter && is_ready(status, row) && (accepts_witness || is_data(row)) &&
            (found == nullptr || rank_of(row.member) > rank_of(found->member)))
            found = &row;
    return found;
}

// The core gives a witness a vote only while the data voters stay more than the witnesses.
bool can_add_witness(const Rows &voters) {
    const auto servers = std::ranges::count_if(voters, [](const MemberStatus *row) { return is_data(*row); });
    return 2 * static_cast<std::size_t>(servers) > voters.size() + 1;
}

// The core gives a vote to any two learners that stream, so a new voter is not always a replacement.
bool makes_up_for(const Status &status, const Rows &voters, const std::vector<Member> &baseline) {
    std::vector<Rank> going;
    std::vector<Rank> coming;
    for (const Member &member : baseline)
        if (std::ranges::none_of(voters, [&member](const MemberStatus *row) { return row->member.id == member.id; }))
            going.push_back(rank_of(member));
    for (const MemberStatus *row : voters)
        if (std::ranges::count(baseline, row->member.id, &Member::id) == 0 && is_ready(status, *row))
            coming.push_back(rank_of(row->member));
    return are_replaced(going, coming);
}

// The zones without which these voters have no majority.
std::set<std::string> critical_zones(const Rows &voters) {
    std::map<std::string, std::size_t> counts;
    for (const MemberStatus *row : voters)
        counts[row->report.zone]++;
    std::set<std::string> zones;
    for (const auto &[zone, count] : counts)
        if (!zone.empty() && voters.size() - count < majority(voters.size()))
            zones.insert(zone);
    return zones;
}

std::string obstacle_for_voter(const Status &status, const MemberStatus &lost, const std::vector<Member> &baseline) {
    Rows before;
    std::size_t following = 0;
    for (const MemberStatus &row : status.members) {
        if (!row.member.voter)
            continue;
        before.push_back(&row);
        if (follows(status, row))
            following++;
        else if (!is_lost(row))
            return row.member.name + " has not caught up";
    }
    if (following < majority(before.size()))
        return "the reachable voters are no majority";

    Rows after = before;
    std::erase(after, &lost);
    if (const MemberStatus *replacement = find_replacement(status, can_add_witness(after))) {
        // With an even number of voters it gets its vote anyway, perhaps for the member that was removed last.
        if (before.size() % 2 == 0)
            return replacement->member.name + " is about to become a voter";
        after.push_back(replacement);
    }
    if (!makes_up_for(status, after, baseline))
        return "no replacement has caught up";

    const std::set<std::string> critical_before = critical_zones(before);
    for (const std::string &zone : critical_zones(after))
        if (!critical_before.contains(zone))
            return "the majority would then depend on zone " + zone;
    return "";
}

std::string obstacle_for_learner(const Status &status, const MemberStatus &lost) {
    // The standby of a cluster of two servers has no vote, but it has the only other copy.
    if (wants_vote(lost) && is_data(lost) && status.configuration.voter_count() == 1) {
        const MemberStatus *replacement = find_replacement(status, false);
        if (replacement == nullptr || rank_of(replacement->member) < rank_of(lost.member))
            return "no replacement has caught up";
    }
    // A second site consists of read replicas, and must keep its WAL through a partition between the sites.
    const std::string &zone = lost.report.zone;
    const auto shows_zone_is_up = [&zone](const MemberStatus &row) {
        return row.report.zone == zone && row.liveness == Liveness::alive;
    };
    if (!zone.empty() && std::ranges::none_of(status.members, shows_zone_is_up))
        return "all of zone " + zone + " is unreachable";
    // Reports are not stored, so they end with a restart of all reachable members.
    const auto has_zone = [](const MemberStatus &row) { return !row.report.zone.empty(); };
    if (lost.report.id == NodeId::none && std::ranges::any_of(status.members, has_zone))
        return "its zone is unknown";
    return "";
}

// An even number is on its way to the next odd one if a learner waits for a vote.
std::vector<Member> settled_voters(const Status &status) {
    std::vector<Member> voters;
    const Member *waiting = nullptr;
    for (const MemberStatus &row : status.members)
        if (row.member.voter)
            voters.push_back(row.member);
        else if (wants_vote(row) && (waiting == nullptr || rank_of(row.member) > rank_of(*waiting)))
            waiting = &row.member;
    if (voters.size() % 2 == 0 && waiting != nullptr)
        voters.push_back(*waiting);
    return voters;
}

std::string in_seconds(Duration time) {
    return std::to_string(std::chrono::ceil<std::chrono::seconds>(time).count()) + " s";
}

// What keeps the primary from removing this unreachable member, other than time. Empty: nothing does.
std::string removal_obstacle(const Status &status, const MemberStatus &lost, const std::vector<Member> &baseline) {
    if (lost.fenced) // a removal would end the fence
        return "it is fenced by an operator";
    // It leaves the sync set only when the other members are sure to have every commit.
    if (lost.in_sync_set)
        return "it is still in the sync set";
    if (!status.configuration_in_force)
        return "another change of the configuration is in progress";
    return lost.member.voter ? obstacle_for_voter(status, lost, baseline) : obstacle_for_learner(status, lost);
}

} // namespace

void LostMembers::update(const Status &status, bool counts_time, Instant now, RemovalPlan &plan) {
    const bool all_voters_alive = std::ranges::all_of(
        status.members, [](const MemberStatus &row) { return !row.member.voter || row.liveness == Liveness::alive; });
    if (baseline_.empty() || all_voters_alive)
        baseline_ = settled_voters(status);

    std::map<NodeId, Absence> absences;
    bool is_pending = false;
    for (const MemberStatus &row : status.members) {
        // The core forgets the request when the member returns.
        is_pending = is_pending || (requested_ && requested_->id == row.member.id && row.liveness != Liveness::alive);
        if (const auto known = absences_.find(row.member.id); counts_time && is_lost(row))
            absences.emplace(row.member.id, known == absences_.end() ? Absence{now} : std::move(known->second));
    }
    absences_ = std::move(absences);

    if (requested_ && status.configuration.find(requested_->id) == nullptr)
        plan.events.push_back({"member_removed", requested_->name + " was removed after pg_ha.removal_timeout"});
    if (!is_pending)
        requested_.reset();
}

RemovalPlan LostMembers::plan(const Status &status, Duration timeout, Instant now, const CoreObstacle &core_obstacle) {
    RemovalPlan plan;
    if (status.role != Role::primary || status.term != term_)
        *this = {};
    if (status.role != Role::primary)
        return plan;
    term_ = status.term;

    // Without a lease, this node may be the one that is cut off.
    const bool kept_lease = now < std::exchange(lease_until_, status.lease_until) && now < status.lease_until;
    const bool is_enabled = timeout > Duration::zero();
    update(status, is_enabled && kept_lease && !status.configuration.paused, now, plan);

    for (const MemberStatus &row : status.members) {
        const NodeId id = row.member.id;
        const auto absence = absences_.find(id);
        if (absence == absences_.end()) {
            if (is_enabled && status.configuration.paused && is_lost(row))
                plan.outlook[id] = "is not removed while the cluster is paused";
            continue;
        }
        const Duration left = absence->second.since + timeout - now;
        std::string obstacle = core_obstacle(id);
        if (obstacle.empty())
            obstacle = removal_obstacle(status, row, baseline_);
        if (obstacle.empty() && requested_ && requested_->id != id)
            obstacle = requested_->name + " is removed first";

        std::string &outlook = plan.outlook[id];
        const bool is_due = left <= Duration::zero();
        if (is_due && obstacle.empty()) {
            outlook = "is being removed";
            plan.remove = id;
            requested_ = row.member;
            continue;
        }
        outlook = is_due ? "is due for removal" : "is due for removal in " + in_seconds(left);
        if (!obstacle.empty())
            outlook += ", but " + obstacle;
        if (absence->second.reported.insert(is_due ? obstacle : "").second)
            plan.events.push_back({is_due ? "removal_waits" : "removal_planned", row.member.name + " " + outlook});
    }
    return plan;
}

} // namespace pg_ha
