// SPDX-License-Identifier: PostgreSQL
//
// Looks at each host now and then, and does what its runbook says.
#include "operators.hpp"
#include "world.hpp"

namespace pg_ha::sim {

Operators::Operators(World &world)
    : world_(world), commands_(world.options.seed ^ 0x3C6EF372FE94F82Bull), forces_(world.options.seed ^ 0xE7037ED1A0B428DBull),
      reloads_(world.options.seed ^ 0x8EBC6AF09C88C6E3ull), wishes_(world.options.seed ^ 0x452821E638D01377ull),
      settings_(world.options.seed ^ 0xA4093822299F31D0ull), fences_(world.options.seed ^ 0x94D049BB133111EBull) {}

// While there are faults. A mean interval of 0 means never.
void Operators::repeat(Random &random, Time every, void (Operators::*act)()) {
    if (every == 0)
        return;
    world_.after(random.exponential(every), [this, &random, every, act] {
        if (!world_.faults_on)
            return;
        repeat(random, every, act);
        (this->*act)();
    });
}

void Operators::begin() {
    repeat(forces_, world_.options.force_every, &Operators::force);
    repeat(reloads_, world_.options.reloads_every, &Operators::reload);
    repeat(wishes_, world_.options.wishes_every, &Operators::wish);
    repeat(settings_, world_.options.settings_every, &Operators::set);
    repeat(fences_, world_.options.fences_every, &Operators::fence);
    repeat(commands_, world_.options.commands_every, &Operators::command);
    for (int i = 0; i < world_.options.hosts; i++)
        world_.after(world_.random.between(world_.options.lease, 2 * world_.options.lease), [this, i] { look(i); });
}

void Operators::give(Host &host, const Command &command) {
    struct Names {
        std::string operator()(const Switchover &) const { return "to switch over"; }
        std::string operator()(const SetPaused &c) const { return c.paused ? "to pause elections" : "to end the pause"; }
        std::string operator()(const RemoveMember &) const { return "to remove a member"; }
        std::string operator()(const StandByOrder &) const { return "to stand"; }
        std::string operator()(const SettingsWanted &c) const { return "to set " + settings_changed({}, with({}, c)); }
        std::string operator()(const FenceWanted &c) const { return (c.reason ? "to fence " : "to end the fence of ") + c.member; }
        std::string operator()(const AcceptRejoin &) const { return "to rejoin, whatever is lost"; }
    };
    const std::string why = host.driver()->obstacle(command);
    world_.trace(host, "an operator orders it " + std::visit(Names{}, command) + (why.empty() ? "" : ", in vain: " + why));
    if (why.empty() && std::holds_alternative<StandByOrder>(command))
        world_.checkers.told_to_stand(host.id());
    host.handle(command);
}

void Operators::command() {
    Host *primary = world_.acting_primary();
    const double what = commands_.unit();
    Host &other = world_.host(static_cast<int>(commands_.below(world_.options.hosts)));
    if (what < 0.2)
        return end_pause(other);
    if (!primary || !usable(*primary) || primary == &other)
        return;
    if (what < 0.7)
        give(*primary, Switchover{what < 0.5 ? other.id() : NodeId::none});
    else if (what < 0.85)
        give(*primary, SetPaused{true});
    else
        give(*primary, RemoveMember{other.disk.state() ? other.disk.state()->self : NodeId::none});
}

// Accepts what is lost by it.
void Operators::force() {
    force(world_.host(static_cast<int>(forces_.below(world_.options.hosts))));
}

void Operators::force(Host &host) {
    if (!usable(host) || host.witness() || host.impostor != NodeId::none || !host.driver()->forced_failover().obstacle.empty())
        return;
    world_.trace(host, "an operator forces it, whatever is lost");
    world_.forced = true;
    world_.checkers.told_to_stand(host.id());
    host.handle(ForceFailover{});
    if (host.driver() && host.driver()->status().role == Role::promoting) {
        host.forced_in = host.driver()->durable().term;
        world_.checkers.forced(host, host.driver()->durable());
    }
}

// For a while, or until the server starts again.
void Operators::reload() {
    Host &host = world_.host(static_cast<int>(reloads_.below(world_.options.hosts)));
    if (!usable(host) || host.witness())
        return;
    Settings settings = host.settings();
    settings.priority = static_cast<std::uint16_t>(reloads_.chance(0.3) ? 0 : reloads_.between(1, 200));
    world_.trace(host, "its priority is now " + std::to_string(settings.priority));
    host.reload(settings);
}

void Operators::wish() {
    Host &host = world_.host(static_cast<int>(wishes_.below(world_.options.hosts)));
    if (!usable(host) || host.witness())
        return;
    Settings settings = host.settings();
    settings.reads_only = !host.reads_only;
    settings.priority = settings.reads_only ? 0 : 100;
    world_.trace(host, settings.reads_only ? "it shall only read" : "it may vote again");
    host.reload(settings);
}

// Never a longer lease than the one that the checkers know as the longest, but one that was made shorter may grow again.
void Operators::set() {
    Host *primary = world_.acting_primary();
    SettingsWanted wanted;
    if (settings_.chance(0.8))
        wanted.lease = Duration{settings_.between(std::max(world_.options.lease / 2, 300 * millisecond), world_.options.lease)};
    if (settings_.chance(0.2))
        wanted.heartbeat_interval = Duration{settings_.between(world_.options.heartbeat / 2, world_.options.heartbeat)};
    if (world_.options.min_sync_standbys > 0)
        wanted.min_sync_standbys = static_cast<int>(settings_.below(3));
    if (primary && usable(*primary))
        give(*primary, wanted);
}

void Operators::fence() {
    Host *primary = world_.acting_primary();
    const std::string &name = world_.host(static_cast<int>(fences_.below(world_.options.hosts))).name;
    if (!primary || !usable(*primary))
        return;
    const bool ends = primary->driver()->status().configuration.fences.contains(name);
    give(*primary, FenceWanted{name, ends ? std::nullopt : std::optional<std::string>("bad disk")});
}

void Operators::end_fences(Host &primary) {
    const Configuration now = primary.driver()->status().configuration;
    for (const auto &[name, reason] : now.fences)
        give(primary, FenceWanted{name, std::nullopt});
}

void Operators::set_back(Host &primary) {
    const Configuration now = primary.driver()->durable().configuration;
    SettingsWanted wanted{.lease = Duration{world_.options.lease}};
    if (now.heartbeat_interval)
        wanted.heartbeat_interval = Duration{world_.options.heartbeat};
    if (now.min_sync_standbys)
        wanted.min_sync_standbys = now.synchronous ? world_.min_sync_standbys : 0;
    if (with(now, wanted) != now)
        give(primary, wanted);
}

// Where the primary of a paused cluster does not come back, somebody is told to stand.
void Operators::end_pause(Host &standby) {
    Host *primary = world_.acting_primary();
    Host &host = primary ? *primary : standby;
    if (!usable(host) || !host.driver()->durable().configuration.paused)
        return;
    if (primary)
        give(host, SetPaused{false});
    else
        give(host, StandByOrder{});
}

// Compared with the acting primary: does this standby have WAL of another history?
bool Operators::has_other_wal(Host &host) {
    if (host.witness())
        return false;
    Host *primary = world_.acting_primary();
    return primary && primary != &host && host.postgres.in_recovery &&
           !world_.wal.contains(primary->postgres.wal, host.postgres.wal) && !host.postgres.streaming();
}

// A copy of before everybody else got a new identity: from nobody can it learn what came after, and that it was removed.
bool Operators::knows_nobody(Host &host) {
    Host *primary = world_.acting_primary();
    if (!usable(host) || !primary || !usable(*primary) || primary->driver()->durable().configuration.find(host.id()))
        return false;
    const auto &members = host.driver()->durable().configuration.members;
    for (int i = 0; i < world_.options.hosts; i++)
        if (i != host.index && std::ranges::count(members, world_.host(i).id(), &Member::id) > 0)
            return false;
    return members.size() > 1;
}

bool Operators::usable(Host &host) const {
    return host.powered && !host.restarting && host.driver() && !host.blocked(Lane::worker) && !host.saves() && !host.postgres.rewinding();
}

void Operators::look(int index) {
    Host &host = world_.host(index);
    const Time lease = world_.options.lease;
    Time &since = unwell_since_[static_cast<std::size_t>(index)];
    Host *primary = world_.acting_primary();
    const bool deposed =
        primary && primary != &host && host.postgres.writable() &&
        world_.wal.branch(primary->postgres.wal.branch).timeline > world_.wal.branch(host.postgres.wal.branch).timeline;
    if (!usable(host) || !(deposed || has_other_wal(host) || knows_nobody(host)))
        since = 0;
    else if (since == 0)
        since = world_.now();
    else if (world_.now() - since > 2 * lease) {
        since = 0;
        if (deposed) {
            host.stop(false);
            world_.faults->restart_later(host);
        } else {
            clone(host);
        }
    } else if (!world_.faults_on && !host.powered && !host.restarting) {
        host.start();
    }
    if (world_.forced && usable(host) && host.driver()->obstacle(AcceptRejoin{}).empty()) {
        host.loss_accepted = true;
        give(host, AcceptRejoin{});
    }
    if (!world_.faults_on && host.down() && !host.restarting)
        host.start();
    if (!world_.faults_on) {
        end_pause(host);
        if (!primary && world_.forced && usable(host) && host.driver()->obstacle(StandByOrder{}).find("ha_failover") != std::string::npos)
            force(host); // as it says
        if (primary == &host && usable(host) && world_.options.settings_every > 0)
            set_back(host);
        if (primary == &host && usable(host))
            end_fences(host);
        if (usable(host) && (world_.options.reloads_every > 0 || world_.options.wishes_every > 0))
            host.reload(host.settings());
    }
    world_.after(lease / 2 + world_.random.below(lease), [this, index] { look(index); });
}

Host *Operators::source_for(Host &host) {
    Host *source = world_.acting_primary();
    const bool usable = source && source != &host && !source->frozen &&
                        world_.network.open_both(Plane::replication, host.index, source->index);
    return usable ? source : nullptr;
}

// pg_basebackup takes WAL, settings and echo of its source; the state directory lies outside.
void Operators::copy(Host &host, Host &source) {
    host.postgres.replace_wal(source.postgres.wal);
    host.postgres.saved_rule = source.postgres.saved_rule;
    host.postgres.echo = source.postgres.echo;
    world_.election->cloned(host, source);
    host.start();
}

void Operators::join(Host &host) {
    if (host.witness())
        return host.start(); // there is nothing to clone
    host.restarting = true;
    if (Host *source = source_for(host))
        return copy(host, *source);
    world_.after(world_.options.lease, [this, &host] { join(host); });
}

// Copies beside the old directory and then swaps, so that the server keeps voting meanwhile.
void Operators::clone(Host &host) {
    world_.trace(host, "operator begins to clone it anew");
    world_.after(world_.random.between(world_.options.lease / 4, world_.options.lease), [this, &host] { swap(host); });
}

void Operators::swap(Host &host) {
    Host *source = source_for(host);
    if (!source || !usable(host) || !(has_other_wal(host) || knows_nobody(host)))
        return; // tries again when it looks again
    if (!world_.can_lose_identity(host) && !knows_nobody(host))
        return; // its vote is needed; it is rewound by itself sooner or later
    const bool removes_state = world_.random.chance(0.5);
    world_.trace(host, removes_state ? "operator has cloned it and removed its state directory" : "operator has cloned it");
    host.kill_all();
    world_.election->wal_changes(host);
    if (removes_state)
        host.disk.lose();
    copy(host, *source);
}

} // namespace pg_ha::sim
