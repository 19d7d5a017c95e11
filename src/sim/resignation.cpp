// SPDX-License-Identifier: PostgreSQL
//
// A primary that serves no clients is replaced like a dead one, whatever its load and its standbys' state. It yields to
// no damaged copy, and loses no acknowledged commit unless replication is asynchronous and its disk hangs (L13).
#include "world.hpp"

#include <algorithm>

namespace pg_ha::sim {

namespace {

enum class Outage : std::uint8_t { firewall, postmaster_hangs, postmaster_and_streams, disk_hangs, write_fails, count };
enum class Load : std::uint8_t { idle, commits, bulk_write, count };
enum class StandbyState : std::uint8_t { normal, replay_held, stream_broken, damaged, count };

constexpr Time probes_take = 4 * second;

// The default timeout and the attempt at a switchover, on the slowest clock.
constexpr Time resignation_takes = 4500 * millisecond;

template <class Enum> Enum draw_one(Random &chance) {
    return static_cast<Enum>(chance.below(static_cast<std::int64_t>(Enum::count)));
}

bool is_damaged_copy(const Host &standby) { return !standby.postgres.probed.findings.empty(); }

void break_stream(Host &primary, const Host &standby) {
    primary.world.network.cut(Plane::replication, primary.index, standby.index);
}

void put_into(StandbyState state, Host &primary, Host &standby) {
    standby.world.trace(standby, "is in state " + std::to_string(static_cast<int>(state)));
    if (state == StandbyState::replay_held)
        standby.postgres.replay_held_at = standby.postgres.local_state().replayed;
    else if (state == StandbyState::stream_broken)
        break_stream(primary, standby);
    else if (state == StandbyState::damaged)
        standby.postgres.probed.findings = {{Defect::data_damaged, "lacks half a table"}};
}

void begin_outage(Outage outage, Host &primary, const std::vector<Host *> &standbys) {
    primary.world.trace(primary, "has outage " + std::to_string(static_cast<int>(outage)));
    primary.postgres.cannot_restart = outage != Outage::firewall;
    if (outage == Outage::disk_hangs)
        primary.postgres.hang_in_write();
    if (outage == Outage::firewall || outage == Outage::postmaster_and_streams)
        for (const Host *standby : standbys)
            break_stream(primary, *standby);
}

void detect_outage(Outage outage, Host &primary, const std::vector<Host *> &standbys) {
    Probes &probes = primary.postgres.probed;
    if (outage == Outage::firewall)
        for (Host *standby : standbys)
            standby->postgres.probed.connections = {{primary.id(), false}};
    else if (outage == Outage::disk_hangs)
        probes.findings = {{Defect::disk_hangs, "cannot flush WAL"}};
    else if (outage == Outage::write_fails)
        probes.findings = {{Defect::write_failed, "has a read-only tablespace"}};
    else
        probes.findings = {{Defect::postmaster_hangs, "hangs"}};
}

// True if an intact standby has, or can get, the commits that it must have.
bool has_intact_successor(Outage outage, Host &primary, const std::vector<Host *> &standbys) {
    const Options &options = primary.world.options;
    const Configuration &configuration = primary.driver()->durable().configuration;
    const bool storage_fails = outage == Outage::disk_hangs || outage == Outage::write_fails;
    if (options.synchronous && configuration.sync.quorum < 2 && storage_fails)
        return false;
    const bool may_lose = !options.synchronous && outage == Outage::disk_hangs;
    const std::uint64_t lag_max = may_lose ? options.max_lag : std::uint64_t{16} << 20;
    return std::ranges::any_of(standbys, [&](Host *standby) {
        return configuration.is_voter(standby->id()) && standby->settings().priority > 0 &&
               !is_damaged_copy(*standby) && standby->postgres.wal.lsn + lag_max >= primary.postgres.wal.lsn;
    });
}

Time last_relayed(const std::vector<Host *> &standbys) {
    Time last = 0;
    for (const Host *standby : standbys)
        last = std::max(last, standby->postgres.last_relayed);
    return last;
}

} // namespace

// True if a standby that commits wait for has a working stream from this server.
bool Postgres::has_sync_stream() const {
    for (int i = 0; i < world().options.hosts; i++) {
        const Host &standby = world().host(i);
        if ((saved_rule.hosts & host_bit(standby)) != 0 && standby.postgres.streaming() && !standby.postgres.hangs() &&
            !standby.blocked(Lane::worker) && standby.postgres.upstream() == host_.index &&
            world().network.open_both(Plane::replication, host_.index, i))
            return true;
    }
    return false;
}

// The flushed WAL may end inside a record.
void Postgres::hang_in_write() {
    is_idle = true;
    if (!world().options.long_records)
        return;
    inserted_ += 40;
    wal.lsn = inserted_;
    pump_all();
}

// The cluster is whole. Returns false if this seed does not have this check.
bool World::check_resignation() {
    Random chance(options.seed ^ 0xD1310BA698DFB5ACULL); // of its own: other draws of the seed stay what they were
    Host &primary = *acting_primary();
    if (!chance.chance(0.4) || min_sync_standbys > 0 || options.promote >= options.lease || !options.relays_wal ||
        !primary.driver()->status().failover_possible)
        return false;
    // Damaged WAL that the primary has not read yet would be a second fault.
    if (primary.postgres.files.damaged_at)
        return false;
    save_takes = 0;
    std::vector<Host *> standbys;
    const auto state = draw_one<StandbyState>(chance);
    for (const std::unique_ptr<Host> &h : hosts_)
        if (h.get() != &primary && !h->witness()) {
            standbys.push_back(h.get());
            put_into(chance.chance(0.7) ? state : draw_one<StandbyState>(chance), primary, *h);
        }
    const auto load = draw_one<Load>(chance);
    primary.postgres.is_idle = load == Load::idle;
    run_until(now() + 3 * probes_take + 4 * options.lease); // the sync set loses the broken streams
    if (stopped() || acting_primary() != &primary)
        return true;
    if (load == Load::bulk_write)
        primary.postgres.write_in_bulk(INT64_MAX);

    const auto outage = draw_one<Outage>(chance);
    const auto has_copies = [&] { return primary.driver()->durable().configuration.sync.quorum >= 2; };
    const bool had_copies = has_copies();
    const BranchId branch = primary.postgres.wal.branch;
    begin_outage(outage, primary, standbys);
    run_until(now() + probes_take - 3 * std::min(options.heartbeat, second));
    const bool is_replaceable = has_intact_successor(outage, primary, standbys);
    // Unlike a server, a seed may drop a standby sooner than the standby can notice a silent stream.
    const bool notices_in_time = options.patience >= 600 * millisecond + 6 * options.heartbeat +
                                                         20 * (options.delay + options.jitter + options.far);
    if (is_replaceable && notices_in_time && had_copies && !has_copies())
        violation(Outcome::stuck, "L13: a primary that no standby reaches has dropped them from its sync set");
    detect_outage(outage, primary, standbys);

    // A relay takes a round trip for each chunk, and the election can only follow it.
    const Time resigned = now() + resignation_takes;
    const auto time_left = [&] { return std::max(resigned, last_relayed(standbys)) + 12 * options.lease - now(); };
    bool is_replaced = false;
    while (!is_replaced && time_left() > 0)
        is_replaced = writes_resume(&primary, time_left());
    if (stopped())
        return true;
    if (is_replaceable && !is_replaced)
        violation(Outcome::stuck, "L13: a primary that serves no clients is not replaced");
    else if (is_replaced && is_damaged_copy(*acting_primary()))
        violation(Outcome::unsafe, "L13: an intact primary has yielded to a damaged copy");
    else if (is_replaced && outage != Outage::disk_hangs &&
             !wal.contains(acting_primary()->postgres.wal, {branch, wal.branch(branch).acknowledged}))
        violation(Outcome::unsafe, "L13: a resignation has lost an acknowledged commit");
    return true;
}

} // namespace pg_ha::sim
