// SPDX-License-Identifier: PostgreSQL
//
// Settings that members must agree on: they stand in the configuration, and what it says holds everywhere.
// Decides what may be set for the cluster, and what becomes of a node's own settings that differ.  A lease may
// change at any moment: node_primary.cpp counts each answer for no more than its voter has promised.
#include "node_impl.hpp"

#include "kept_settings.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

constexpr int round_trips_per_lease = 4; // one for the answer, one for the next round, and as much again for a slow moment

std::string in_ms(Duration time) { return std::to_string(time / std::chrono::milliseconds(1)) + " ms"; }

} // namespace

// By default, three servers require a standby, whether they are reachable or not. A server that will get a vote counts
// already, so that the minimum holds while a voter is replaced. Beside a voting witness only voters count, because that
// cluster is meant to outlast the loss of all but one of its servers.
unsigned Node::Impl::min_sync_standbys() const {
    if (configuration().min_sync_standbys)
        return *configuration().min_sync_standbys;
    if (settings.min_sync_standbys != by_members)
        return static_cast<unsigned>(settings.min_sync_standbys);
    const std::vector<Member> &members = configuration().members;
    const bool witness_votes = std::ranges::any_of(members, [](const Member &m) { return m.voter && m.kind == MemberKind::witness; });
    const auto will_vote = [&](const Member &m) { return m.kind == MemberKind::data && m.priority > 0 && !witness_votes; };
    const auto reads_only = [&](const Member &m) {
        const MemberTable::Row *row = peers.table.find(m.id);
        return m.id == durable.self ? settings.reads_only && !acts() : row && row->report.reads_only;
    };
    int servers = 0;
    for (const Member &member : members)
        servers += member.voter ? member.kind == MemberKind::data && !reads_only(member) : will_vote(member);
    for (const auto &[id, applicant] : contact.applicants)
        servers += will_vote(applicant) && !configuration().find(applicant.name);
    return servers >= 3 && !planted(Bug::one_copy_by_default) ? 1 : 0;
}

// In which a majority of the voters, this node included, answers.
Duration Node::Impl::majority_rtt() const {
    std::vector<Duration> times;
    for (const Member &member : configuration().members) {
        const MemberTable::Row *row = peers.table.find(member.id);
        const bool there = row && liveness(member.id, now) != Liveness::unreachable;
        if (member.voter)
            times.push_back(member.id == durable.self ? Duration{0} : there ? row->rtt
                                                                            : lease()); // who is gone answers last
    }
    std::ranges::sort(times);
    return times.empty() ? Duration{0} : times[majority(times.size()) - 1];
}

// Not refused without a lease: a longer one may be what brings it back.
std::string Node::Impl::obstacle_to(const SettingsWanted &wanted, Instant) const {
    if (role != Role::primary)
        return "this node is not the primary";
    const Configuration next = with(configuration(), wanted);
    const Duration heartbeat = next.heartbeat_interval.value_or(heartbeat_interval_least);
    const unsigned standbys = next.min_sync_standbys.value_or(0);
    if (next.lease < lease_least || next.lease > lease_most)
        return "lease_duration can be " + in_ms(lease_least) + " to " + in_ms(lease_most);
    if (heartbeat < heartbeat_interval_least || heartbeat * heartbeats_per_lease > next.lease)
        return "three heartbeats of " + in_ms(heartbeat) + " do not fit into a lease of " + in_ms(next.lease) + ", so a single lost heartbeat would end the lease";
    if (wanted.lease && next.lease < round_trips_per_lease * majority_rtt())
        return "a majority of the voters needs " + in_ms(majority_rtt()) + " to answer: the lease would expire repeatedly";
    const auto others = std::ranges::count_if(next.members, [&](const Member &m) { return m.kind == MemberKind::data && m.id != durable.self && !next.is_fenced(m); });
    if (standbys > 0 && !next.synchronous)
        return "min_sync_standbys = " + std::to_string(standbys) + " needs synchronous commits";
    if (wanted.min_sync_standbys && standbys > static_cast<unsigned>(others))
        return "commits would wait forever: the cluster has " + std::to_string(others) + (others == 1 ? " standby" : " standbys") + ", not " + std::to_string(standbys);
    if (wanted.min_sync_standbys == by_members && settings.min_sync_standbys != by_members)
        return "the configuration of " + settings.node_name + " sets pg_ha.min_sync_standbys: remove that line, and reload";
    return "";
}

void Node::Impl::want_settings(const SettingsWanted &wanted) {
    SettingsWanted &all = office->wishes.settings;
    const auto take = [](auto &to, const auto &from) { to = from ? from : to; };
    take(all.lease, wanted.lease);
    take(all.lease_learned, wanted.lease_learned);
    take(all.heartbeat_interval, wanted.heartbeat_interval);
    take(all.synchronous, wanted.synchronous);
    take(all.min_sync_standbys, wanted.min_sync_standbys);
    take(all.retention_mb, wanted.retention_mb);
    take(all.retention_s, wanted.retention_s);
    advance_configuration();
}

// An own setting that is changed while this node leads holds for the cluster.  Where the record says nothing of it, it does so by itself.
void Node::Impl::consider_own_settings(const Settings &old) {
    if (!acts())
        return;
    SettingsWanted &wanted = office->wishes.settings;
    if (settings.synchronous != old.synchronous)
        wanted.synchronous = settings.synchronous;
    if (settings.min_sync_standbys != old.min_sync_standbys && configuration().min_sync_standbys)
        wanted.min_sync_standbys = settings.min_sync_standbys;
}

std::string kept_settings_text(const Configuration &own, const Configuration &cluster) {
    return "the cluster keeps " + settings_changed(own, cluster) + ", regardless of this server's configuration: see ha_settings";
}

// The lease is left out. The server decides whether the cluster follows its setting, and reports that itself.
void Node::Impl::note_own_settings() {
    Configuration own = configuration();
    own.synchronous = settings.synchronous;
    if (own.min_sync_standbys && settings.min_sync_standbys != by_members)
        own.min_sync_standbys = static_cast<std::uint16_t>(settings.min_sync_standbys);
    if (own == configuration())
        return;
    note("setting", kept_settings_text(own, configuration()));
}

} // namespace pg_ha
