// SPDX-License-Identifier: PostgreSQL
//
// Entry of the core: take an event, let the parts act, check the invariants, hand the outputs back.
#include "node_impl.hpp"

#include <algorithm>

namespace pg_ha {

using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

// Two of them are how young a copy of the data directory may be and still be taken for the real one, if the server crashed.
constexpr Duration resave_interval = seconds(150);
constexpr Duration round_leaves = milliseconds(1); // heartbeats are sent when the step is over

std::uint64_t scrambled(std::uint64_t z) { // splitmix64
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9ull;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBull;
    return z ^ (z >> 31);
}

} // namespace

Node::Impl::Impl(const Settings &s, const DurableState &state, const LocalState &l, std::uint64_t seed, Instant t)
    : settings(s), durable(state), local(l), instance(static_cast<Instance>(scrambled(~seed) | 1)), started(t), now(t),
      random_state(seed), saves{.undo = {.durable = state}}, peers{{}, Gossip(seed)} {}

Node::Node(const Settings &settings, const DurableState &state, const LocalState &local, std::uint64_t seed, Instant now)
    : impl_(std::make_unique<Impl>(settings, state, local, seed, now)) {}
Node::~Node() = default;
Node::Node(const Node &other) : impl_(std::make_unique<Impl>(*other.impl_)) {}
Node::Node(Node &&) noexcept = default;
Node &Node::operator=(Node &&) noexcept = default;

Outputs Node::start(Instant now) {
    Impl &n = *impl_;
    n.now = n.started = now;
    n.out.clear();
    n.out.push_back(SetLease{long_ago});
    n.peers.heartbeat_due = now;
    n.saves.again_due = now + resave_interval;
    n.saves.undo.role = n.resting_role(); // what it is if the first save fails
    if (n.configuration().cluster == no_cluster) {
        if (n.settings.cluster == no_cluster)
            n.become(Role::passive, "does not belong to a cluster");
        else
            n.become(Role::joining, "is not a member: waits for a primary to admit it");
        return std::move(n.out);
    }
    n.out.push_back(SetPeers{n.configuration().members});
    n.know_members();
    n.judge_self({}, {});
    const bool alone = n.votes_alone() && n.elected();
    const bool own_term = n.elected() && n.local.position.timeline == timeline_of(n.durable.term);
    if (!n.local.in_recovery && (alone || own_term)) {
        // The worker restarted under a running primary, or a cluster of one: nobody else can have
        // been elected in this term.  The lease comes back only when a majority answers.
        n.enter_office();
        n.durable.writes_on = n.saves.undo.durable.writes_on = n.local.position.timeline; // as a rule it says so already
        n.office->since = now;
        if (alone) // nobody can have been elected meanwhile, but an operator may have forced somebody
            for (const Member &member : n.configuration().members)
                if (member.id != n.durable.self)
                    n.contact.unasked.insert(member.id);
        if (n.local.evidence.forced != Timeline::none)
            n.contact.unheard = n.contact.unasked;
        n.become(Role::primary, n.contact.unasked.empty() ? "resumes its term" : Impl::waits_to_resume);
        n.reason = "has resumed its term"; // reason_now() reports the wait for as long as it lasts
        n.office->opened_at = n.local.position.lsn;
        n.apply_sync();
        n.heartbeat_round();
    } else {
        n.become(Role::standby, "started");
        if (!n.local.in_recovery && n.stands_for_its_timeline())
            n.stand_for_timeline_again();
        else
            n.check_writable();
        n.apply_sync();
        n.schedule_election();
    }
    check_state(n.view());
    return std::move(n.out);
}

Outputs Node::step(const Event &event, Instant now) {
    Impl &n = *impl_;
    const Progress before(n.durable);
    n.now = std::max(now, n.now);
    n.saves.notice_end(n.heartbeat_interval(), n.now);
    n.out.clear();
    if (!std::holds_alternative<PersistFailed>(event)) {
        n.know_members(); // of a record that is on disk
        n.remember();
    }
    n.dispatch(event);
    n.report_damage();
    n.look_at_zones();
    n.consider_settled();
    n.consider_handover();
    if (!std::holds_alternative<PersistFailed>(event))
        check_step(before, n.durable);
    check_state(n.view());
    check_outputs({n.local, n.keep_reason() != KeepReason::none}, n.out);
    return std::move(n.out);
}

Instant Node::next_deadline() const { return impl_->next_deadline(); }

void Node::reconfigure(const Settings &settings) {
    const Settings old = impl_->settings;
    impl_->settings = settings;
    impl_->consider_own_settings(old);
    impl_->settings.node_name = old.node_name;
    impl_->settings.kind = old.kind;
    impl_->settings.cluster = old.cluster;
    impl_->settings.system_identifier = old.system_identifier;
}

ForcedFailover Node::forced_failover(Instant now) const {
    std::string obstacle = impl_->forced_obstacle(now);
    return {obstacle, impl_->missing_voters(now), obstacle.empty() ? impl_->forced_price() : ""};
}
std::string Node::obstacle(const Command &command, Instant now) const { return impl_->obstacle(command, now); }

NodeId Node::successor(Instant now) const { return impl_->best_successor(now); }
Status Node::status(Instant now) const { return impl_->status(now); }
const DurableState &Node::durable() const { return impl_->durable; }
Instance Node::instance() const { return impl_->instance; }
Duration Node::heartbeat_interval() const { return impl_->heartbeat_interval(); }
const Fitness &Node::fitness() const { return impl_->health.own; }
std::vector<Doubted> Node::doubts(Instant now) const { return impl_->doubts(now); }
Liveness Node::liveness(NodeId member, Instant now) const { return impl_->liveness(member, now); }

const Member *Node::winner() const {
    const Impl &n = *impl_;
    const MemberReport *told = n.role == Role::standby ? report(n.primary) : nullptr;
    return told && told->role == Role::promoting ? n.configuration().find(n.primary) : nullptr;
}

const MemberReport *Node::report(NodeId member) const {
    const MemberTable::Row *row = impl_->peers.table.find(member);
    return row ? &row->report : nullptr;
}

Heard Node::heard_of(NodeId member) const {
    const MemberTable::Row *row = impl_->peers.table.find(member);
    if (!row)
        return {};
    const bool of_now = row->report.saves == row->run.saves && row->report.instance == row->run.instance;
    return std::max(row->unprocessed, Heard{row->run.saves, of_now ? row->report.sequence : 0});
}

// ---- dispatch ------------------------------------------------------------------------------------

void Node::Impl::dispatch(const Event &event) {
    struct Visitor {
        Impl &n;
        void operator()(const Tick &) { n.tick(); }
        void operator()(const Received &e) { n.receive(e.message); }
        void operator()(const Sampled &e) { n.sampled(e); }
        void operator()(const GateClosed &e) { n.gate_closed(e.local); }
        void operator()(const PersistFailed &) { n.persist_failed(); }
        void operator()(const LinkUp &e) { n.link_up(e.peer); }
        void operator()(const PeerGone &e) { n.peer_gone(e.peer); }
        void operator()(const StreamEnded &e) { n.stream_end(e.finished); }
        void operator()(const Promoted &e) { n.promoted(e.local, e.history); }
        void operator()(const PromotionFailed &e) { n.promotion_failed(e); }
        void operator()(const ShuttingDown &e) { n.shutting_down(e); }
        void operator()(const SyncInEffect &e) { n.sync_in_effect_now(e.rule); }
        void operator()(const Bootstrap &e) { n.bootstrap(e); }
        void operator()(const ForceFailover &) { n.force_failover(); }
        void operator()(const Command &e) { n.obey(e); }
        void operator()(const WalAppended &e) { n.wal_appended(e.end); }
    };
    if (role == Role::stopping)
        return; // it has resigned; nothing it says or does counts any more
    std::visit(Visitor{*this}, event);
}

void Node::Impl::receive(const Message &message) {
    if (message.cluster != settings.cluster || message.to != durable.self || message.from == durable.self ||
        message.from == NodeId::none)
        return;
    if (message.heard > Heard{durable.saves, peers.report_sequence} && !planted(Bug::put_back_unnoticed))
        return put_back(message);
    const bool member = configuration().find(message.from) != nullptr;
    const Run run{message.incarnation, message.instance, message.saves};
    notice_silence(message);
    if (const Hearing hearing = peers.table.heard(message.from, run, now); hearing != Hearing::accepted)
        return refuse(message, hearing);
    peers.connected.insert(message.from);
    heard_from(message.from);
    election.for_successor.note_message(message.from, now);
    struct Visitor {
        Impl &n;
        const Message &m;
        void operator()(const Heartbeat &b) { n.on_heartbeat(m, b); }
        void operator()(const HeartbeatReply &b) { n.on_heartbeat_reply(m, b); }
        void operator()(const VoteRequest &b) { n.on_vote_request(m.from, b); }
        void operator()(const VoteReply &b) { n.on_vote_reply(m, b); }
        void operator()(const Resign &b) { n.on_resign(m, b); }
        void operator()(const StandNow &) { n.stand_now(m.term); }
        void operator()(const JoinRequest &b) { n.on_join(m, b); }
        void operator()(const Rejected &b) { n.on_rejected(m, b); }
        void operator()(const IndirectProbe &b) { n.on_indirect_probe(m, b); }
        void operator()(const IndirectReply &b) { n.on_indirect_reply(b); }
        void operator()(const WalRequest &b) { n.on_wal_request(m.from, b); }
        void operator()(const WalChunk &b) { n.on_wal_chunk(m.from, b); }
    };
    const bool any_sender = std::holds_alternative<JoinRequest>(message.body) ||
                            std::holds_alternative<Rejected>(message.body) ||
                            std::holds_alternative<Heartbeat>(message.body);
    if (member || any_sender)
        std::visit(Visitor{*this, message}, message.body);
    else if (role == Role::primary && office->record_in_force && std::holds_alternative<HeartbeatReply>(message.body))
        send(message.from, Rejected{Rejection::not_member, message.incarnation, message.instance}); // removed while it was away
}

// I2: whoever remembers what this identity has been may say so; it needs no majority to be true.
void Node::Impl::refuse(const Message &message, Hearing hearing) {
    if (hearing == Hearing::late)
        return;
    const Rejection why = hearing == Hearing::cloned ? Rejection::cloned_identity : Rejection::stale_incarnation;
    if (peers.table.refused_first(message.from))
        note("stranger", "ignores a server that claims to be " + name_of(message.from) + ": " + to_string(why));
    send(message.from, Rejected{why, message.incarnation, message.instance});
}

// I2: somebody knows of a save, or a report, that this node has not made.  So its machine was put back to an earlier time with
// its memory, and with that what it draws its next identity from.  A report's number comes only once.
void Node::Impl::put_back(const Message &message) {
    const auto *heartbeat = std::get_if<Heartbeat>(&message.body);
    const auto *reply = std::get_if<HeartbeatReply>(&message.body);
    if (!heartbeat && !reply)
        return; // its sender's next heartbeat is not far
    const MemberReport &report = heartbeat ? heartbeat->self : reply->self;
    learn(report); // where the save fails, an only voter goes on, but not beside a later primary
    random_state ^= scrambled(report.sequence ^ scrambled(raw(report.instance)));
    forget_membership("the server was restored from a snapshot: " + name_of(message.from) + " has seen a later state of it");
}

void Node::Impl::tick() {
    if (now >= peers.heartbeat_due) {
        gossip_round();
        note_waits();
        announce_resignation();
        if (role == Role::joining)
            ask_admission();
        else if (role != Role::passive)
            heartbeat_round();
        peers.heartbeat_due = now + heartbeat_interval();
        if (saves.doubtful && role == Role::primary)
            save_again();
        else if (const Term later = successors_term(); role == Role::primary && later != Term::none)
            adopt_term(later);
    }
    if (saves.again_due <= peers.round_sent && now >= peers.round_sent + before_save())
        resave();
    if (acts())
        update_lease();
    if (acts() && office->handover && now >= office->handover->poll_due())
        ask_successor();
    if (role == Role::primary && !may_lead() && !health.keeps_slots && now >= office->stand_in.due)
        hand_over_unasked("because its " + why_not_to_lead());
    consider_resigning();
    consider_faster_rival();
    // Not in the step that deposed it: its vote leaves first.
    if (role == Role::deposed && !demotion.asked && now >= demotion.due_after(election.for_successor) && !awaits_replacement()) {
        demotion.asked = true;
        out.push_back(Demote{reason});
    }
    if (promised.clean_stop.deadline() <= now) {
        promised.clean_stop = {};
        void_promise({LossCause::resigned, "the primary did not finish its clean stop in time"});
    }
    if (campaign.ballot && now >= campaign.ballot->deadline)
        lose_ballot("no majority in time");
    if (now >= election.due) {
        election.due = never;
        stand();
    }
}

Instant Node::Impl::next_deadline() const {
    if (role == Role::stopping)
        return never;
    Instant next = role == Role::passive ? never : peers.heartbeat_due;
    next = std::min({next, election.due, promised.clean_stop.deadline()});
    if (saves.again_due <= peers.round_sent)
        next = std::min(next, peers.round_sent + before_save());
    if (campaign.ballot)
        next = std::min(next, campaign.ballot->deadline);
    if (acts() && office->handover)
        next = std::min(next, office->handover->poll_due());
    if (role == Role::deposed && !demotion.asked && demotion.due != long_ago)
        next = std::min(next, demotion.due_after(election.for_successor));
    if (acts() && office->lease_until != long_ago && office->lease_until > now)
        next = std::min(next, office->lease_until);
    return next;
}

CoreView Node::Impl::view() const {
    return {durable, role, primary, lease_until(), acts() && office->term_in_force, following.gate_open, following.gate_open ? durable.term : Term::none,
            sync.in_effect, sync.known};
}

// What a failed Persist goes back to.  Whatever of the durable state changes in a step is saved by it, and most steps save nothing.
void Node::Impl::remember() {
    saves.undo.role = role;
    saves.undo.decisions = *this;
    if (saves.undo.durable.saves != durable.saves)
        saves.undo.durable = durable;
    if (!saves.doubtful)
        saves.least_lease = Duration::max();
}

// ---- small helpers ---------------------------------------------------------------------------------

void Node::Impl::send(NodeId to, Body body) {
    if (!listens_first())
        out.emplace_back(Send{to, std::move(body), durable.term});
}

void Node::Impl::send_members(const Body &body) {
    for (const Member &member : configuration().members)
        if (member.id != durable.self)
            send(member.id, body);
}

void Node::Impl::trace(const std::string &line) {
    if (settings.tracing)
        out.push_back(Trace{line});
}

void Node::Impl::note(const char *code, const std::string &text) {
    out.push_back(Note{role, role, durable.term, local.position, text, code});
}

void Node::Impl::become(Role next, const std::string &why) {
    reason = why;
    if (next == role)
        return;
    out.push_back(Note{role, next, durable.term, local.position, why, "role"});
    trace(std::string("role ") + to_string(role) + " -> " + to_string(next) + ": " + why);
    role = next;
}

// One save for all that a step decides: a disk may be slow, and half a step is nothing to start again with.
void Node::Impl::persist() {
    for (Output &output : out)
        if (auto *earlier = std::get_if<Persist>(&output)) {
            earlier->state = durable;
            return;
        }
    ++durable.saves;
    saves.begun = now;
    if (!acts()) // a primary has more to do then: save_again()
        saves.doubtful = false;
    out.push_back(Persist{durable});
}

// So long after a round of heartbeats the regular save may begin.  Where a primary asked for a longer promise with that round, the answers
// shall be here first: the lease counts from them.
Duration Node::Impl::before_save() const { return acts() && configuration().lease_learned ? heartbeat_interval() / 2 : round_leaves; }

// Nothing new to store, perhaps for weeks.  But a copy of the data directory is told from the real one only by
// what was saved since it was made: two saves, as one of difference is what a crash may leave.  A busy disk may take
// seconds, and this node decides nothing meanwhile.  So one at a time, and right after a round of heartbeats.
void Node::Impl::resave() {
    saves.again_due = now + resave_interval;
    if (!acts() || !health.own.has(Defect::disk_hangs)) // a primary that waits for its disk cannot resign
        persist();
}

// What a failed save has left on disk is what this node will show after a restart, perhaps a record by which fewer
// elect.  Only when the state of now has been saved over it, PostgreSQL may go back to the rule of now.
void Node::Impl::save_again() {
    saves.doubtful = false;
    persist();
    apply_sync();
}

// The only chance in the core, from the seed it was given.
Duration Node::Impl::jitter(Duration most) {
    const std::uint64_t z = scrambled(random_state += 0x9E3779B97F4A7C15ull);
    return most <= Duration{0} ? Duration{0} : Duration{static_cast<std::int64_t>(z % static_cast<std::uint64_t>(most.count()))};
}

std::string Node::Impl::name_of(NodeId id) const {
    const Member *member = configuration().find(id);
    return member ? member->name : "node " + std::to_string(raw(id) % 10000);
}

// ---- events about this server ------------------------------------------------------------------------

void Node::Impl::bootstrap(const Bootstrap &event) {
    if (configuration().cluster != no_cluster)
        return;
    durable.term = std::max(durable.term, static_cast<Term>(raw(event.timeline)));
    durable.voted_for = durable.self;
    durable.by_hand = Timeline::none; // whoever has written what is here: the cluster begins with it
    durable.writes_on = event.timeline;
    Configuration &c = durable.configuration;
    c.cluster = event.cluster;
    c.system_identifier = event.system_identifier;
    c.version = {durable.term, 1};
    c.synchronous = settings.synchronous;
    c.lease = settings.lease_duration;
    c.lease_learned = settings.lease_learned;
    c.recorded_by = durable.self;
    c.members = {own_member()};
    c.members[0].voter = true;
    if (settings.synchronous)
        c.sync = SyncRule{{durable.self}, 1};
    persist();
    enter_office();
    office->record_in_force = office->term_in_force = true; // a majority of one has stored it
    peers.stored_versions[durable.self] = c.version;
    become(Role::primary, "bootstrapped");
    reason = "open for writes on timeline " + std::to_string(raw(event.timeline));
    office->opened_at = local.position.lsn;
    apply_sync();
    heartbeat_round();
    peers.heartbeat_due = now + heartbeat_interval();
}

void Node::Impl::sampled(const Sampled &seen) {
    local = seen.local;
    saves.flush_time.add(seen.probes.flush_time, now);
    saves.flush_time.note_wal(local.position.lsn, now);
    if (campaign.ballot && !campaign.ballot->pre)
        campaign.ballot->allow_for(slowest_flush(configuration(), peers.table, saves.flush_time.recent(now), now));
    judge_self(seen.probes, seen.replay);
    // The WAL writer flushes the asynchronous commits, if it can.
    if (acts() && office->handover)
        office->handover->note_wal(local.position, health.disk_hangs_since == never ? seen.newest_commit : Lsn::none);
    if (seen.confirmed != copies.confirmed || seen.confirmed >= local.position.lsn)
        copies.confirmed_grew = now;
    copies.confirmed = seen.confirmed;
    copies.rejoins = seen.rejoins;
    election.taken = seen.taken;
    if (!seen.history.empty())
        history = seen.history;
    if (role == Role::primary)
        correct_forced_timeline();
    if (local.streaming)
        promised.stream_ended = false; // it goes on, on the next timeline; the end seen before was that of the last one
    // Commits of the old rule end here at the latest: looked at after the new one came into effect.
    if (acts() && office->postgres_first && !office->catch_up_to && sync.known && !sync.pending && sync.in_effect == spread(office->postgres_first->next.sync))
        office->catch_up_to = local.position.lsn;
    if (role == Role::joining || role == Role::deposed)
        note_promotion_by_hand();
    if (role == Role::standby) {
        check_writable();
        if (seen.foreign != Timeline::none && seen.foreign == local.position.timeline && local.in_recovery &&
            !promoted_by_hand())
            disown_wal("its timeline " + std::to_string(raw(seen.foreign)) + " differs from the primary's timeline with that ID");
        if (!local.streaming)
            consider_evidence();
        consider_relay();
        consider_gate();
        if (election.due == never && !campaign.ballot)
            schedule_election();
    }
    stream.silence = seen.silence;
    promised.clean_stop.observe(local.position, told_state().streaming && !promised.stream_ended, now);
    consider_stream();
    tell_of_refusal(seen.stream_error);
}

void Node::Impl::shutting_down(const ShuttingDown &event) {
    const bool clean = event.clean;
    const bool led = acts();
    leave_office();
    if (led)
        send_members(Resign{clean, event.keeps_role ? durable.self : NodeId::none, event.wal_end});
    if (!clean)
        shut_gate(); // on a clean stop the server itself ends the stream, after the last byte
    following.gate_open = false;
    campaign = {};
    become(Role::stopping, clean ? "the server is shutting down" : "the server has crashed or is in an immediate shutdown");
}

// What a node is that neither stands nor leads.
Role Node::Impl::resting_role() const {
    if (configuration().cluster == no_cluster)
        return settings.cluster == no_cluster ? Role::passive : Role::joining;
    return local.in_recovery || settings.kind == MemberKind::witness ? Role::standby : Role::deposed;
}

// The state file could not be written, and nothing behind that save was done.  So the step has decided nothing; but what it has
// heard and seen is true.  Elections and changes are tried again later.
void Node::Impl::persist_failed() {
    const std::string why = "the state file cannot be written";
    const Duration promise_before = asked_promise();
    saves.least_lease = std::min(saves.least_lease, lease());
    if (acts() && !saves.undo.decisions.office)
        leave_office();
    durable = saves.undo.durable;
    Decisions::operator=(saves.undo.decisions);
    campaign = {};
    if (acts() && !local.in_recovery && local.position.timeline > timeline_of(durable.term))
        step_down(why); // PostgreSQL has opened on a number that it cannot stand for, and says so only once
    else
        become(saves.undo.role == Role::candidate ? Role::standby : saves.undo.role, why);
    reason = why + ": this node cannot vote or change the configuration";
    saves.doubtful = true;
    saves.rests_until = now + 2 * lease();
    saves.again_due = std::min(saves.again_due, saves.rests_until);
    // PostgreSQL was told some of what the step wanted, and not the rest: it is told all anew.
    shut_gate();
    following.history.clear(); // with its next heartbeat the primary says all that the gate and a rejoin need
    following.divergence = {};
    sync.asked.reset();
    if (acts()) {
        office->postgres_first.reset(); // a change begins anew, once the record of now is on disk
        office->catch_up_to.reset();
        office->lease_until = long_ago;
        out.push_back(SetLease{long_ago});
        promise_changed(promise_before); // the step may have made the lease shorter, and answers were reckoned by that
        update_record();                 // by what members have said in this step
        update_lease();
    }
    apply_sync();
    schedule_election();
    if (election.due != never) // at once it would fail again, and again
        election.due = std::max(election.due, now + heartbeat_interval());
}

} // namespace pg_ha
