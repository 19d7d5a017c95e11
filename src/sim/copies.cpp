// SPDX-License-Identifier: PostgreSQL
#include "copies.hpp"
#include "world.hpp"

#include "core/quorum.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::sim {

namespace {
constexpr int outages_counted = 3;    // a link that flaps is counted on ever later (docs/protocol-membership.md)
constexpr int heartbeats_to_tell = 4; // from one report of news to the next, besides what the news itself takes

// It could not save the record that admitted the other one, so it does not speak to it (docs/protocol-membership.md).
bool could_not_learn_of(Host &host, const Host &other) {
    return host.disk.last_save_failed && !host.driver()->durable().configuration.find(other.id());
}

bool in_sync_set(Host &host, Host &primary) {
    const DurableState *record = primary.disk.usable(), *state = host.disk.usable();
    return record && state && contains(record->configuration.sync.set, state->self);
}
} // namespace

bool Copies::runs(Host &host) const {
    // A winner cannot know that this verdict is false, and does not make commits wait for the member.
    if (std::ranges::count(host.postgres.probed.findings, Defect::postmaster_hangs, &Finding::defect) > 0)
        return false;
    return host.powered && !host.blocked(Lane::worker) && !host.saves() && host.disk.full_until <= world_.now() &&
           stalled_until_[static_cast<std::size_t>(host.index)] <= world_.now() && host.driver() &&
           host.impostor == NodeId::none && host.postgres.postmaster && !host.postgres.rewinding() &&
           host.postgres.position_known() && !host.postgres.opening();
}

bool Copies::linked(const Host &a, const Host &b) const {
    const Network &net = world_.network;
    return !net.slowed(a.index, b.index) && net.open_both(Plane::peers, a.index, b.index) &&
           net.open_both(Plane::replication, a.index, b.index);
}

bool Copies::could_follow(Host &host, Host &primary) const {
    return runs(host) && runs(primary) && linked(host, primary) && !host.postgres.has_lost_wal() &&
           world_.wal.contains({primary.postgres.wal.branch, UINT64_MAX}, host.postgres.wal);
}

bool Copies::follows_well(Host &host, Host &primary) const {
    const DurableState *record = primary.disk.usable();
    return could_follow(host, primary) && !host.reads_only && record &&
           (record->configuration.is_voter(host.id()) || contains(record->configuration.sync.set, host.id())) && // of two servers one votes
           !record->configuration.fences.contains(host.name);
}

bool Copies::full_disks_keep_record(Host &primary) const {
    const DurableState *record = primary.disk.usable();
    if (!record)
        return false;
    std::size_t saving = 1, full = 0;
    for (int i = 0; i < world_.options.hosts; i++)
        if (Host &host = world_.host(i); &host != &primary && host.driver() && record->configuration.is_voter(host.id())) {
            saving += runs(host) && linked(host, primary);
            full += host.disk.full_until > world_.now();
        }
    return full > 0 && 2 * saving <= record->configuration.voter_count();
}

bool Copies::lacks_needed_standby(Host &primary) const {
    if (world_.min_sync_standbys != by_members || world_.options.hosts - world_.options.witnesses < 3)
        return false;
    for (int i = 0; i < world_.options.hosts; i++) {
        Host &host = world_.host(i);
        const Time since = std::max(unwell_[static_cast<std::size_t>(i)], apart_[i][primary.index]);
        if (&host != &primary && !host.witness() && follows_well(host, primary) && world_.now() - since >= time_to_catch_up(host))
            return false;
    }
    return true;
}

// It is outside of S and streams, but still lacks what the primary had a while ago: after a long absence that takes its time.
bool Copies::works_off_backlog(Host &host, Host &primary) {
    Mark &mark = marks_[static_cast<std::size_t>(host.index)];
    if (host.postgres.wal.lsn >= mark.lsn)
        mark = {primary.postgres.wal.lsn, world_.now()};
    return world_.now() - mark.at >= world_.options.standby_timeout() && host.postgres.streaming() && !in_sync_set(host, primary);
}

// Commits were made to wait for it, and then it did not keep up.  That counts as a loss, though the record never named it.
bool Copies::failed_to_enter(Host &host, Host *primary) {
    const bool outside = primary && host.driver() && !in_sync_set(host, *primary);
    const bool entering = outside && contains(primary->postgres.wanted_rule().set, host.id());
    return std::exchange(entering_[static_cast<std::size_t>(host.index)], entering) && outside && !entering;
}

void Copies::look(Host &host) {
    const auto i = static_cast<std::size_t>(host.index);
    const bool up = runs(host);
    for (int other = 0; other < world_.options.hosts; other++) {
        if (up && runs(world_.host(other)) && linked(host, world_.host(other)) && !could_not_learn_of(host, world_.host(other)))
            continue;
        apart_[host.index][other] = apart_[other][host.index] = world_.now();
        if (!world_.network.open_both(Plane::replication, host.index, other) || world_.network.slowed(host.index, other))
            hung_[host.index][other] = hung_[other][host.index] = world_.now();
    }
    Host *primary = world_.acting_primary();
    const bool well = primary == &host || (primary ? follows_well(host, *primary) : up);
    // Where nobody leads nobody catches up: who had not done so yet begins anew with the next primary.
    const BranchId led = primary ? primary->postgres.wal.branch : no_branch;
    const bool same = std::exchange(led_[i], led) == led && primary;
    if (!same)
        marks_[i] = {};
    if (!well || (primary && works_off_backlog(host, *primary)) || (!same && world_.now() - unwell_[i] < time_to_catch_up(host)))
        unwell_[i] = world_.now();
    const bool able = primary && primary != &host ? could_follow(host, *primary) : up; // the primary counts those before it voted, too
    const bool failed = failed_to_enter(host, primary);
    outages_[i] += able_[i] && (!able || failed);
    if (failed || (!able && primary && in_sync_set(host, *primary))) // from the start, perhaps, before it could ever follow
        outages_[i] = std::max(outages_[i], 1);
    able_[i] = able;
}

void Copies::interrupted(Host &host) {
    const auto i = static_cast<std::size_t>(host.index);
    outages_[i] += able_[i];
    able_[i] = false;
    unwell_[i] = world_.now();
}

void Copies::wal_put_back(Host &host) {
    put_back_[static_cast<std::size_t>(host.index)] = world_.now();
}

void Copies::delayed(int from, int to, Time in) {
    const Options &o = world_.options;
    const bool looks_silent = in + o.heartbeat >= std::max(3 * o.heartbeat, o.lease / 2); // a winner of that moment does not count on it
    if (looks_silent || in + heartbeats_to_tell * o.heartbeat >= world_.options.standby_timeout())
        apart_[from][to] = apart_[to][from] = std::max(apart_[from][to], world_.now() + in);
}

// A packet, or a disk, that takes nearly the whole patience for one piece of WAL keeps the standby from getting any
// further for that long.
void Copies::gets_further(Host &host, Time in, Time waited) {
    Time &until = stalled_until_[static_cast<std::size_t>(host.index)];
    if (waited + in + heartbeats_to_tell * world_.options.heartbeat >= world_.options.standby_timeout())
        until = std::max(until, world_.now() + in);
}

Time Copies::time_to_catch_up(const Host &host) const {
    Time wait = world_.options.time_for_steps(), more = world_.options.standby_timeout();
    for (int i = 1; i < std::min(outages_[static_cast<std::size_t>(host.index)], outages_counted); i++)
        wait += more *= 4;
    return wait;
}

// w follows the number of voters by steps, too: the fewest that there were lately.
int Copies::settled(int voters) {
    if (world_.now() - voters_changed_ >= world_.options.time_for_steps())
        fewest_voters_ = voters_;
    if (voters != voters_)
        voters_changed_ = world_.now();
    voters_ = voters;
    return fewest_voters_ = std::min(fewest_voters_, voters);
}

// Also who has lost its identity since it confirmed the commit.
bool Copies::voted(const Host &host, const Configuration &record) const {
    const std::vector<NodeId> &lost = host.disk.lost_identities();
    const DurableState *state = host.disk.usable();
    return (state && record.is_voter(state->self)) ||
           std::any_of(lost.begin(), lost.end(), [&](NodeId id) { return record.is_voter(id); });
}

bool Copies::elsewhere(const Host &host, const Host &primary) const {
    const std::array<char, hosts_max> &zone = world_.options.zone;
    return zone[static_cast<std::size_t>(host.index)] != zone[static_cast<std::size_t>(primary.index)];
}

void Copies::last_check(Host &primary, std::uint64_t commit) {
    const DurableState *record = primary.disk.usable();
    if (!world_.options.synchronous || !record)
        return;
    int voters = 0, able = 0, copies = 0;
    const Host *able_elsewhere = nullptr;
    bool reached_elsewhere = false;
    bool undisturbed = true;      // else nobody may know whose confirmation it is that does not get through (docs/protocol-membership.md)
    bool other_zone_hung = false; // the same: a standby of the primary's zone may be blamed with it
    for (int i = 0; i < world_.options.hosts; i++) {
        Host &host = world_.host(i);
        const DurableState *state = host.disk.usable();
        if (host.witness() || (host.reads_only && &host != &primary) || !state || !record->configuration.is_voter(state->self))
            continue;
        const Time since = std::max(unwell_[static_cast<std::size_t>(i)], apart_[i][primary.index]);
        voters++;
        const bool fenced = record->configuration.fences.contains(host.name);
        const bool follows = host.postgres.in_recovery && runs(host) && !fenced && world_.now() - since >= time_to_catch_up(host);
        able += &host == &primary || follows;
        undisturbed &= &host == &primary || world_.now() - since >= world_.options.time_for_steps();
        other_zone_hung |= elsewhere(host, primary) && world_.now() - hung_[i][primary.index] < world_.options.time_for_steps();
        if (follows && follows_well(host, primary) && elsewhere(host, primary)) // it may have ended since the last look
            able_elsewhere = &host;
    }
    int replaced_copies = 0;
    for (int i = 0; i < world_.options.hosts; i++) {
        // What was confirmed before an older copy was put back is on its way to the primary for a moment.
        const Time put_back = put_back_[static_cast<std::size_t>(i)];
        const bool confirmed = put_back != 0 && world_.now() - put_back < world_.options.heartbeat;
        const bool stores = confirmed || world_.host(i).postgres.answers_for({primary.postgres.wal.branch, commit});
        const bool has = stores && voted(world_.host(i), record->configuration);
        copies += has;
        // A voter with a new identity confirms under its name while its old one is in S, before it votes again.
        const auto is_in_set = [&record](NodeId id) { return contains(record->configuration.sync.set, id); };
        replaced_copies += stores && !has && std::ranges::any_of(world_.host(i).disk.lost_identities(), is_in_set);
        reached_elsewhere |= has && elsewhere(world_.host(i), primary);
    }
    if (copies < std::min(settled(voters) / 2 + 1, able) && !(other_zone_hung && copies >= 2))
        world_.unsafe("S14: " + primary.name + " answers a commit that " + std::to_string(copies) + " of " +
                      std::to_string(voters) + " voting servers have, although " + std::to_string(able) +
                      " live and reach each other");
    // Where operators make read replicas and voters of each other, the primary may not have heard of the last change.
    if (world_.min_sync_standbys == by_members && world_.options.wishes_every == 0 && settled(voters) >= 3 && copies + replaced_copies < 2)
        world_.unsafe("S17: " + primary.name + " answers a commit that it alone has, although " + std::to_string(voters) + " servers vote");
    if (able_elsewhere && !reached_elsewhere && undisturbed && world_.now() - voters_changed_ >= world_.options.time_for_steps())
        world_.unsafe("S15: " + primary.name + " answers a commit that no other zone has, although " + able_elsewhere->name + " could have it");
}

} // namespace pg_ha::sim
