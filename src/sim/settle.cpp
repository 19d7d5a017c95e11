// SPDX-License-Identifier: PostgreSQL
//
// The second phase: faults are over, links are whole.  Within a bounded number of leases somebody must
// acknowledge commits, then all members must agree, stream and be admitted, and then nothing more may
// happen: a calm cluster does not change its primary.
#include "world.hpp"

#include "core/quorum.hpp"

#include <algorithm>

namespace pg_ha::sim {

namespace {
constexpr int leases_until_writable = 20;
constexpr Time wait_for_restart = 33 * second; // 30 s on the slowest clock
} // namespace

// A majority that has forgotten who it is, or the loss of the only member that had a commit, is beyond
// help without a person.  Judged by the newest configuration on any disk, and the newest that any worker acts by:
// of a save that failed, and was stored all the same, workers know nothing until they start again.  And where some are
// left out, by what the rest knows.
bool World::quorum_survives(HostSet without) const {
    Configuration stored, acted_by, inside, acted_by_inside;
    const auto keep_newer = [](Configuration &known, const Configuration &c) {
        if (known.cluster == no_cluster || c.version > known.version)
            known = c;
    };
    for (const std::unique_ptr<Host> &h : hosts_) {
        if (h->disk.state())
            keep_newer(stored, h->disk.state()->configuration);
        if (h->driver())
            keep_newer(acted_by, h->driver()->durable().configuration);
        if (h->disk.state() && !(without & host_bit(*h)))
            keep_newer(inside, h->disk.state()->configuration);
        if (h->driver() && !(without & host_bit(*h)))
            keep_newer(acted_by_inside, h->driver()->durable().configuration);
    }
    const auto none_or_elects = [&](const Configuration &c) { return c.cluster == no_cluster || could_elect(c, without); };
    return stored.cluster != no_cluster && could_elect(stored, without) && none_or_elects(acted_by) &&
           could_elect(inside, without) && none_or_elects(acted_by_inside);
}

// Damage that a fault did earlier may show only in a promotion. If too few voters can then vouch for the commits, the
// cluster must wait for an operator.
void World::stuck_unless_beyond_help(const std::string &what) {
    HostSet dead = 0;
    bool has_lost_wal = false;
    for (const std::unique_ptr<Host> &h : hosts_) {
        dead |= h->powered ? 0 : host_bit(*h);
        has_lost_wal |= h->postgres.files.damaged_by_fault && h->postgres.has_lost_wal();
    }
    if (has_lost_wal && !quorum_survives(dead))
        checkers.statistics.liveness_skipped++;
    else
        violation(Outcome::stuck, what);
}

World::Electorate World::electorate(const Configuration &c) {
    Electorate found;
    std::map<char, std::size_t> in_zone;
    for (const std::unique_ptr<Host> &h : hosts_) {
        const bool votes = c.is_voter(h->id());
        (h->witness() ? found.witnesses : h->reads_only ? found.readers
                                                        : found.servers)++;
        (h->witness() ? found.voting_witnesses : h->reads_only ? found.voting_readers
                                                               : found.voting_servers) += votes;
        in_zone[options.zone[static_cast<std::size_t>(h->index)]] += h->witness() || !h->reads_only;
    }
    for (const auto &[zone, count] : in_zone)
        found.has_crowded_zone |= 2 * count == found.servers + found.witnesses;
    return found;
}

// How many vote depends on what was before; but no server waits for a vote that it could have, and who only reads has one only
// where without it fewer than three would be left, or not more servers than witnesses.
std::string World::Electorate::obstacle() const {
    const std::size_t voters = voting_servers + voting_readers + voting_witnesses, waiting = servers - voting_servers;
    if (waiting > (voters % 2 == 1 && voting_readers == 0 ? 1u : 0u))
        return std::to_string(waiting) + " servers wait for a vote";
    if (voting_witnesses > 0 && waiting > 0 && !has_crowded_zone)
        return "a witness votes while a server waits for a vote";
    if (voting_witnesses > 0 && voters % 2 == 0 && voting_readers == 0)
        return "a witness makes the number of voters even";
    const bool needed = voters == 3 || voting_servers + voting_readers <= voting_witnesses + 1;
    return voting_readers > 0 && !needed ? "who shall only read votes" : "";
}

// Why the cluster has not settled yet; empty if it has.
std::string World::obstacle(bool wholly) {
    Host *primary = acting_primary();
    if (!primary)
        return "nobody may acknowledge commits";
    if (apart_ & host_bit(*primary))
        return primary->name + " leads though it is cut off";
    if (primary->postgres.last_acknowledged < now() - 3 * options.lease)
        return primary->name + " holds the lease but acknowledges nothing";
    if (!wholly)
        return "";
    const Status truth = primary->driver()->status();
    // Of two voters neither can elect the other alone.
    if (options.priority[static_cast<std::size_t>(primary->index)] == 0 && truth.configuration.voter_count() > 2)
        return primary->name + " still stands in: " + primary->driver()->obstacle(Switchover{});
    if (truth.configuration.paused)
        return "elections are paused";
    if (!truth.configuration.fences.empty())
        return "an operator has fenced " + truth.configuration.fences.begin()->first;
    std::size_t voters = 0;
    for (const std::unique_ptr<Host> &h : hosts_) {
        const std::string found = member_obstacle(*h, *primary, truth);
        if (!found.empty())
            return h->name + ": " + found;
        voters += truth.configuration.is_voter(h->id());
    }
    if (truth.configuration.members.size() != hosts_.size())
        return std::to_string(truth.configuration.members.size()) + " members";
    const Electorate found = electorate(truth.configuration);
    const std::size_t expected = found.readers == 0 && options.wishes_every == 0 ? expected_voters() : voters;
    if (voters != expected || truth.configuration.voter_count() != expected)
        return std::to_string(voters) + " live voters of " + std::to_string(truth.configuration.voter_count()) +
               ", expected " + std::to_string(expected);
    if (const std::string why = found.obstacle(); !why.empty())
        return why;
    const bool pair = voters == 1 && found.servers == 2; // of whom one votes
    const std::size_t data = pair ? 2 : found.voting_servers;
    const std::size_t quorum =
        std::min(data, std::max<std::size_t>((data + found.voting_readers) / 2 + 1, static_cast<std::size_t>(min_sync_standbys + 1)));
    if (options.synchronous &&
        (truth.configuration.sync.set.size() != data || truth.configuration.sync.quorum != quorum))
        return "sync rule " + std::to_string(truth.configuration.sync.quorum) + " of " +
               std::to_string(truth.configuration.sync.set.size());
    const SyncRule &waits = primary->postgres.wanted_rule(), &sync = truth.configuration.sync;
    const bool some_of_set = options.zone[0] != 0 && waits.quorum == sync.quorum && rules_meet(waits, sync);
    if (!(waits == sync) && !some_of_set) // a step of which PostgreSQL has the first half
        return "the sync rule is being changed";
    return truth.configuration_in_force ? "" : "configuration is not in force";
}

std::string World::member_obstacle(Host &h, Host &primary, const Status &truth) {
    if (!h.driver())
        return "no worker";
    const Status status = h.driver()->status();
    if (status.primary != primary.id() || status.term != truth.term)
        return std::string("follows somebody else, as ") + to_string(status.role) + ": " + status.reason;
    if (&h == &primary)
        return status.role == Role::primary ? "" : "writes without being primary";
    if (status.role != Role::standby)
        return std::string("is ") + to_string(status.role) + ": " + status.reason;
    if (!h.witness() && (!h.postgres.streaming() || h.postgres.upstream() != primary.index))
        return "does not stream from the primary: " + status.reason;
    if (!h.witness() && wal.position(h.postgres.wal).timeline != wal.position(primary.postgres.wal).timeline)
        return "has not reached the primary's timeline"; // until then the primary rightly drops it from the sync set
    if (h.postgres.hangs())
        return "its WAL stream hangs";
    if (const MemberReport *told = primary.driver()->node().report(h.id()); !h.witness() && !(told && told->local.streaming))
        return "the primary has not heard yet that it streams"; // and may still take it for lost
    return truth.configuration.find(h.id()) ? "" : "is not a member";
}

// For the reader of a stuck seed: what each host thinks.
void World::trace_hosts() {
    for (const std::unique_ptr<Host> &h : hosts_) {
        if (!h->driver()) {
            trace(*h, h->powered ? "no worker" : "no power");
            continue;
        }
        const Status status = h->driver()->status();
        const Configuration &c = status.configuration;
        std::string members;
        for (const Member &member : c.members) {
            const bool counted = std::find(c.sync.set.begin(), c.sync.set.end(), member.id) != c.sync.set.end();
            std::string who = "dead identity of " + member.name;
            for (const std::unique_ptr<Host> &other : hosts_)
                if (other->id() == member.id)
                    who = member.name;
            members += " " + who + (member.voter ? "(voter" : "(learner") + (counted ? ", sync)" : ")");
        }
        trace(*h, std::string(to_string(status.role)) + " at " + to_string(wal.position(h->postgres.wal)) +
                      (h->postgres.in_recovery ? "" : ", writable") + (h->postgres.streaming() ? ", streams" : "") +
                      "; configuration " + std::to_string(raw(c.version.term)) + "." + std::to_string(c.version.index) +
                      ":" + members + "; w " + std::to_string(c.sync.quorum) + "; " + status.reason);
    }
}

// What an operator does who reads that commits wait for standbys of which none comes back, though others are there.
void World::demand_no_standbys() {
    min_sync_standbys = 0;
    for (const std::unique_ptr<Host> &h : hosts_)
        if (h->driver()) {
            trace(*h, "an operator sets min_sync_standbys to 0");
            h->reload(h->settings());
        }
}

bool World::settles_within(Time limit, bool wholly) {
    Time deadline = std::max(now(), standbys_wait_until_) + limit;
    for (;;) {
        run_until(now() + options.lease / 2);
        if (stopped())
            return false;
        const std::string why = obstacle(wholly);
        if (why.empty())
            return true;
        if (now() >= deadline && min_sync_standbys > 0) {
            demand_no_standbys();
            deadline = now() + limit;
        } else if (now() >= deadline) {
            if (tracing())
                trace_hosts();
            stuck_unless_beyond_help((wholly ? "L7: not whole after healing: " : "L1: not writable after healing: ") + why);
            return false;
        }
    }
}

void World::separate(HostSet set, bool apart) {
    for (const std::unique_ptr<Host> &a : hosts_)
        for (const std::unique_ptr<Host> &b : hosts_)
            if (((set & host_bit(*a)) != 0) != ((set & host_bit(*b)) != 0))
                for (const Plane plane : {Plane::peers, Plane::replication})
                    apart ? network.cut(plane, a->index, b->index) : network.uncut(plane, a->index, b->index);
    apart_ = apart ? set : 0;
}

std::size_t World::expected_voters() const {
    return static_cast<std::size_t>(options.hosts % 2 == 1 ? options.hosts : options.hosts - 1);
}

// First only as many are whole as can elect somebody, whoever they are: the primary may be among the others.  Not where
// others may be needed all the same: by commits (min_sync_standbys), as the only ones that lag no further than allowed
// (asynchronous), or as voters by a record that is still to come.
bool World::heal_core() {
    Random chance(options.seed ^ 0x2127599BF4325C37ull); // of its own: half of the seeds have nothing of this
    const bool all_vote = std::all_of(hosts_.begin(), hosts_.end(), [&](const std::unique_ptr<Host> &h) {
        if (!h->driver())
            return true;
        const Configuration &record = h->driver()->durable().configuration;
        return record.voter_count() == expected_voters() && electorate(record).obstacle().empty();
    });
    const auto one_may_lead = [&](HostSet without) { // operators may have made read replicas of the others
        return std::ranges::any_of(hosts_, [&](const std::unique_ptr<Host> &h) {
            return !(without & host_bit(*h)) && !h->witness() && !h->reads_only && options.priority[static_cast<std::size_t>(h->index)] > 0;
        });
    };
    HostSet set = 0;
    if (chance.chance(0.5) && all_vote && options.synchronous && min_sync_standbys == 0)
        for (const std::unique_ptr<Host> &h : hosts_)
            if (chance.chance(0.5) && quorum_survives(set | host_bit(*h)) && one_may_lead(set | host_bit(*h)))
                set |= host_bit(*h);
    if (set == 0)
        return true;
    separate(set, true);
    for (const std::unique_ptr<Host> &h : hosts_)
        if (tracing() && (set & host_bit(*h)))
            trace(*h, "is still cut off from all that are whole");
    const bool writable = settles_within(leases_until_writable * options.lease, false);
    separate(set, false);
    return writable;
}

void World::liveness_phase() {
    faults_on = false;
    faults->end();
    for (int i = 0; i < 40; i++) { // what is frozen, paused or down comes back by itself
        run_until(now() + options.lease / 2);
        bool all_up = true;
        for (const std::unique_ptr<Host> &h : hosts_)
            all_up &= h->driver() && !h->postgres.rewinding() && !h->blocked(Lane::worker) && !h->saves();
        if (all_up || stopped())
            break;
    }
    if (stopped())
        return;
    if (!quorum_survives(0)) {
        checkers.statistics.liveness_skipped++;
        return;
    }
    if (options.slow_flush > 0) // a ballot allows for the slowest save
        standbys_wait_until_ = now() + 40 * options.lease;
    const Time slowest_flush = options.slow_flush > 0 ? 2 * options.lease : 0; // of the saves during the faults
    if (role_was_kept)                                                         // a standby that was frozen may have got the resignation only now
        standbys_wait_until_ = std::max(standbys_wait_until_, now() + wait_for_restart + flushes_per_restart * slowest_flush);
    if (!heal_core() || !settles_within(leases_until_writable * options.lease, false) ||
        !settles_within(leases_until_whole * options.lease, true))
        return;
    save_takes = options.calm_save;
    if (save_takes > 0 && options.learns_for > 0) { // from the first slow save they learn, perhaps by a failover
        run_until(now() + 20 * options.lease);
        if (stopped() || !settles_within(leases_until_whole * options.lease, true))
            return;
    }
    const BranchId branches = wal.count();
    const Host *primary = acting_primary();
    run_until(now() + options.calm);
    if (stopped())
        return;
    if (wal.count() != branches || acting_primary() != primary)
        violation(Outcome::stuck, "L4: the primary changes although nothing happens");
    else if (const std::string why = obstacle(true); !why.empty())
        violation(Outcome::stuck, "L7: a whole cluster falls apart by itself: " + why);
    else if (options.slow_flush > 0)
        check_slow_disks();
    else if (!events_ && check_switchover() && !check_verdicts() && !check_resignation() && !check_successors()) // the model has no WAL relay
        check_prediction();
}

} // namespace pg_ha::sim
