// SPDX-License-Identifier: PostgreSQL
//
// Start, stop, gate, promotion and settings of the simulated server.
#include "postgres_fake.hpp"
#include "world.hpp"

namespace pg_ha::sim {

World &Postgres::world() const {
    return host_.world;
}

// ---- processes ---------------------------------------------------------------------------------------

void Postgres::forget_shared_memory() {
    lease_ = long_ago;
    settled_ = false;
    released_ = 0;
    receiver_ = {.number = receiver_.number + 1};
    for (Sender &sender : senders_)
        sender = {.connection = sender.connection + 1};
    waiters_.clear();
    rules_ = {saved_rule};
    wanted_version_++;
    stopping_ = promoting_ = false;
    foreign_ = Timeline::none;
    blocked_at_ = {};
    held_.reset();
    inserted_ = wal.lsn; // what was not flushed is gone
}

void Postgres::start(bool as_standby) {
    world().checkers.opened(host_, half_rewound());
    world().copies->interrupted(host_);
    if (as_standby)
        world().election->started(host_);
    as_standby = as_standby || files.damaged_at || has_lost_wal(); // the start gate reads an only voter's WAL
    if (as_standby && planted(Bug::archive_unchecked))
        restore_unchecked();
    rewind_.reset(); // one that has touched nothing was this postmaster's business only
    forget_shared_memory();
    postmaster = server_alive_ = backends_alive_ = true;
    if (as_standby && echo) // the start gate
        echo = echo_for_standby(*echo, world().wal.position(wal).timeline, wrote_last);
    in_recovery = as_standby;
    wrote_last = !as_standby;
    visible_ = wal.lsn; // recovered
    position_known_ = !as_standby;
    const Time replay = world().random.below(2 * world().options.replay);
    world().on(host_, Lane::server, replay, [this] {
        if (in_recovery && !position_known_ && !host_.witness()) // a resumed one may stream by now
            read_local_wal();
        position_known_ = true;
        if (!in_recovery)
            begin_sessions();
        else
            world().election->read_wal(host_);
        host_.sample();
    });
}

void Postgres::resume() {
    start(true);
    position_known_ = true;
}

void Postgres::end_streams() {
    if (!server_alive_)
        return;
    promoting_ = false; // an unfinished one never happens
    for (int standby = 0; standby < world().options.hosts; standby++) {
        Sender &sender = senders_[static_cast<std::size_t>(standby)];
        if (!sender.connected || !host_.powered)
            continue;
        const std::uint32_t connection = sender.connection;
        world().at(world().now() + world().network.latency(host_.index, standby),
                   [&w = world(), standby, connection, up = host_.index] {
                       if (w.network.open(Plane::replication, up, standby))
                           w.host(standby).postgres.upstream_closed(up, connection);
                   });
        sender.connected = false;
        sender.connection++;
    }
    drop_receiver();
    server_alive_ = false;
    host_.end_lane(Lane::server);
}

void Postgres::kill() {
    postmaster = false;
    end_streams();
    backends_alive_ = false;
    waiters_.clear();
    host_.end_lane(Lane::backend);
    inserted_ = wal.lsn;
}

// Fast stop: sessions end without an answer, then the rest of the WAL goes to every standby.
void Postgres::stop_clean() {
    postmaster = false;
    stopping_ = true;
    waiters_.clear();
    host_.end_lane(Lane::backend);
    if (!in_recovery) {
        wal.lsn = inserted_ = inserted_ + 104; // shutdown checkpoint
        world().wal.add_record(wal);
        finish_senders();
    }
    const Time most = in_recovery ? 10 * millisecond : world().options.lease;
    world().on(host_, Lane::server, world().random.between(millisecond, most), [this] { finish_stop(); });
}

void Postgres::finish_stop() {
    host_.worker_gone();
    kill();
    world().trace(host_, "server has stopped");
}

bool Postgres::position_known() const {
    return position_known_ || world().options.sabotage == Sabotage::stale_position;
}

LocalState Postgres::local_state() const {
    if (rewinding())
        return rewind_->reported;
    LocalState state;
    state.in_recovery = in_recovery;
    state.position_known = position_known();
    // A restarted standby replays from its last restart point on; until the end it knows too little.
    const WalPoint seen =
        position_known_ ? wal : world().wal.at(wal, wal.lsn - std::min<std::uint64_t>(wal.lsn / 2, 400000));
    state.position = world().wal.position(seen);
    state.replayed = state.position.lsn;
    state.opening = opening();
    state.streaming = in_recovery && receiver_.connected;
    describe_wal(state);
    state.replayed = std::min(state.replayed, replay_held_at.value_or(state.replayed));
    return state;
}

Sampled Postgres::sample() {
    if (!host_.saves()) // the driver drops a sample then
        archive_seen_ = world().archived_by_copies;
    if (position_known_)
        raise_watermark();
    Sampled seen{local_state(), history(), confirmed(), foreign_, {}, archive_seen_, {}, silence()};
    add_evidence(seen);
    return seen;
}

History Postgres::history() const {
    return in_recovery ? History{} : world().wal.history(wal);
}

// By the one rule that is in effect, as the walsenders know it.
Lsn Postgres::confirmed() const {
    std::uint64_t newest = 0;
    if (rules_.size() == 1)
        for (const Sender &sender : senders_)
            if (sender.connected && flushed_by(rules_.front(), sender.flushed) >= std::max(1, rules_.front().needed))
                newest = std::max(newest, sender.flushed);
    return static_cast<Lsn>(newest);
}

bool Postgres::lease_holds() const {
    return host_.now() < lease_ || world().options.sabotage == Sabotage::lease_ignored;
}

// ---- gate --------------------------------------------------------------------------------------------

LocalState Postgres::close_gate() {
    if (host_.doomed())
        return local_state();
    if (world().options.sabotage != Sabotage::gate_stays_open) {
        receiver_.gate = false;
        drop_receiver();
        world().election->gate_changed(host_);
    }
    if (position_known_)
        raise_watermark();
    if (world().options.long_records)
        world().on(host_, Lane::server, world().random.below(world().options.reconnect), [this] {
            if (follows() && !receiver_.gate && !files.damaged_at)
                read_local_wal();
        });
    return local_state();
}

void Postgres::open_gate(const OpenGate &upstream) {
    if (host_.doomed())
        return;
    world().checkers.gate_opened(host_, upstream);
    const int target = upstream.postgres.port - postgres_port_base;
    receiver_.term = upstream.term;
    if (receiver_.gate && receiver_.upstream == target && !upstream.anew)
        return world().election->gate_changed(host_);
    streams_remade_ += upstream.anew;
    drop_receiver();
    receiver_.gate = true;
    receiver_.upstream = target;
    world().election->gate_changed(host_);
    world().trace(host_, "gate open for " + world().host(target).name);
    connect_later(world().random.below(5 * millisecond));
}

// ---- promotion ---------------------------------------------------------------------------------------

void Postgres::promote(const Promote &order) {
    if (host_.doomed())
        return;
    const Term term = order.term;
    replay_held_at.reset();
    world().checkers.promotion_asked(host_, term);
    world().election->promotion_asked(host_);
    if (!promoting_ && server_alive_ && !promotion_is_held(order))
        begin_promotion(order);
}

void Postgres::begin_promotion(const Promote &order) {
    const Term term = order.term;
    if (!in_recovery)
        return stands_for(term);
    promoting_ = true;
    const Options &o = world().options;
    promotion_needs_ = order.replay_to;
    const Time archive_wait = order.consult_archive ? std::clamp<Time>(world().archive_hangs_until - world().now(), 0, o.lease) : 0;
    Time takes = o.promote / 2 + world().random.exponential(o.promote / 2) + archive_wait + world().promotion_flushes();
    if (o.promotions_stall && world().faults_on && world().random.chance(0.3)) {
        takes += world().random.between(2 * o.lease, 8 * o.lease);
        world().on(host_, Lane::server, o.lease, [this] { host_.post([](Host &) { return PromotionFailed{"PostgreSQL made no progress"}; }); });
    }
    world().on(host_, Lane::server, takes, [this, term] { finish_promotion(term); });
}

void Postgres::begin_timeline(Timeline timeline, bool by_hand) {
    wal = {world().wal.create(timeline, wal, host_.index), wal.lsn + 56}; // end-of-recovery record
    world().wal.branch(wal.branch).by_hand = by_hand;
    world().wal.add_record(wal);
    inserted_ = visible_ = wal.lsn;
    in_recovery = false;
    wrote_last = true;
}

void Postgres::finish_promotion(Term term) {
    if (!std::exchange(promoting_, false))
        return;
    if (world().faults_on && world().random.chance(world().options.promote_fails)) {
        world().election->promotion_failed(host_);
        const bool refused = world().random.chance(0.5);
        host_.post([refused](Host &) { return PromotionFailed{"it took too long", refused}; });
        connect_later(world().options.reconnect); // recovery goes on, and asks for WAL where the gate has been opened meanwhile
        return;
    }
    drop_receiver();
    if (!replay_for_promotion()) {
        host_.sample();
        host_.post([](Host &) { return PromotionFailed{"replay ends before the position that won the votes"}; });
        connect_later(world().options.reconnect);
        return;
    }
    world().election->opens(host_);
    finish_senders(); // cascading standbys reach the end of the old timeline
    const bool other =
        world().faults_on && world().options.other_number > 0 && world().random.chance(world().options.other_number);
    begin_timeline(timeline_of(other ? next(term) : term), other); // no election has chosen another number
    blocked_at_ = {};
    if (term == host_.forced_in)
        files.forced_branch = wal.branch;
    if (!other)
        world().checkers.promoted(host_);
    begin_sessions();
    host_.post([](Host &host) { return Promoted{host.postgres.local_state(), host.postgres.history()}; });
}

// It is open already, and was elected for the term of its timeline now.
void Postgres::stands_for(Term term) {
    Branch &branch = world().wal.branch(wal.branch);
    if (branch.timeline == timeline_of(term) && branch.by_hand) {
        branch.by_hand = false;
        world().checkers.promoted(host_);
    }
    host_.post([](Host &host) { return Promoted{host.postgres.local_state(), host.postgres.history()}; });
}

// pg_ctl promote: the next number, whoever may have it too.
bool Postgres::promote_by_hand() {
    if (!follows())
        return false;
    if (files.damaged_at || has_lost_wal() || replay_is_blocked())
        return false;
    world().trace(host_, "promoted by hand");
    drop_receiver();
    read_local_wal();
    finish_senders();
    begin_timeline(static_cast<Timeline>(raw(world().wal.branch(wal.branch).timeline) + 1), true);
    begin_sessions();
    host_.sample();
    return true;
}

void Postgres::demote(const std::string &reason) {
    if (host_.doomed() || cannot_restart)
        return;
    world().trace(host_, "demotes itself: " + reason);
    world().checkers.gives_up(host_, host_.id()); // with the next start, if its timeline is above its term
    lease_ = long_ago;
    if (world().options.sabotage == Sabotage::released_on_demotion)
        for (const Waiter &waiter : waiters_)
            world().checkers.acknowledged(host_, {wal.branch, waiter.lsn});
    host_.doom(Doom::demote);
}

// ---- settings ----------------------------------------------------------------------------------------

void Postgres::set_lease(Instant until) {
    if (host_.doomed())
        return;
    if ((lease_ == long_ago) != (until == long_ago))
        world().trace(host_, until == long_ago ? "fenced" : "lease begins");
    world().checkers.lease_set(host_, until);
    if (!lease_holds())
        leased_since_ = world().now();
    lease_ = until;
}

// By its own clock the lease has run all the time.  But a machine that stands still can do nothing for commits that wait.
void Postgres::clock_stood(Time time) {
    leased_since_ += time;
    for (Waiter &waiter : waiters_)
        waiter.since += time;
}

void Postgres::settled() {
    if (host_.doomed())
        return;
    world().trace(host_, "sessions are let in");
    settled_ = true;
}

// ALTER SYSTEM and reload: processes take the new value one by one, so for a while both rules act.
void Postgres::apply_sync(const ApplySync &sync) {
    if (host_.doomed())
        return;
    wanted_ = sync;
    const std::uint32_t version = ++wanted_version_;
    const Options &o = world().options;
    const Time begins = world().random.below(o.apply_sync), takes = world().random.exponential(o.apply_sync / 2);
    world().on(host_, Lane::server, begins, [this, version] { rule_begins(version); });
    world().on(host_, Lane::server, begins + takes, [this, version] { rule_done(version); });
}

void Postgres::rule_begins(std::uint32_t version) {
    if (version != wanted_version_)
        return;
    StandbyRule rule{0, wanted_.rule.quorum - 1};
    for (const std::string &member : wanted_.names)
        if (!member.starts_with("node ")) // a removed identity, which has no stream
            rule.hosts |= 1u << (member[1] - '1');
    saved_rule = rule;
    rules_.push_back(rule);
    begun_version_ = version;
    release_waiters();
}

void Postgres::rule_done(std::uint32_t version) {
    if (version != wanted_version_)
        return;
    if (version != begun_version_) // the machine stood still, and both are due
        rule_begins(version);
    rules_ = {saved_rule};
    world().trace(host_,
                  "waits for " + std::to_string(saved_rule.needed) + " of " + std::to_string(wanted_.names.size()));
    release_waiters();
    // As the server's poll does: an answer that something newer has overtaken is not given.
    host_.post([version](Host &host) -> Event {
        if (version != host.postgres.wanted_version_)
            return host.postgres.sample();
        host.postgres.applied_version_ = version;
        return SyncInEffect{host.postgres.wanted_rule()};
    });
}

void Postgres::note(const Note &note) {
    if (host_.doomed())
        return;
    host_.role_seen = note.to;
    if (note.to != Role::promoting)
        held_.reset();
    if (std::string_view(note.code) == "rejoin_refused")
        world().checkers.rejoin_refused(host_);
    world().election->became(host_, note.to);
    world().trace(host_, std::string("NOTE ") + to_string(note.from) + " -> " + to_string(note.to) + " " +
                             to_string(note.position) + ": " + note.reason);
}

void Postgres::trace(const std::string &line) {
    world().trace(host_, "core: " + line);
}

} // namespace pg_ha::sim
