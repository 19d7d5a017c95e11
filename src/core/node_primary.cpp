// SPDX-License-Identifier: PostgreSQL
//
// Life as primary: heartbeats that renew the lease, the configuration and its elementary steps, and
// stepping down.  A commit may be acknowledged only while three things hold: the lease runs, a
// record of the own term is in force, and PostgreSQL waits for at least what the record asks.
#include "node_impl.hpp"

#include <algorithm>

namespace pg_ha {

namespace {
constexpr std::uint64_t rounds_between_strangers = 8; // heartbeats to connected nodes that are no members
constexpr std::uint64_t caught_up_bytes = 16 << 20;   // one WAL segment
} // namespace

// ---- heartbeats ---------------------------------------------------------------------------------------

MemberReport Node::Impl::own_report(bool with_links) {
    MemberReport report;
    report.id = durable.self;
    report.incarnation = durable.incarnation;
    report.instance = instance;
    report.saves = durable.saves;
    report.sequence = ++peers.report_sequence;
    report.refutations = peers.gossip.refutations();
    report.role = role;
    report.term = durable.term;
    report.local = told_state();
    report.reason = reason_now(now).substr(0, 200);
    report.parameters = settings.parameters;
    report.reads_only = settings.reads_only;
    report.zone = settings.zone;
    report.two_zones = two_zones();
    report.cannot_save = saves.doubtful || health.data_directory_fails;
    report.may_lead = settings.kind == MemberKind::data && may_lead();
    if (settings.kind == MemberKind::data)
        report.fitness = health.own;
    report.connections = health.connections;
    report.flush_time = saves.flush_time.recent(now);
    if (role == Role::primary)
        report.rejoins = copies.rejoins;
    if (with_links)
        report.links = link_reports();
    return report;
}

Heartbeat Node::Impl::make_heartbeat(NodeId to, bool asks) {
    Heartbeat heartbeat;
    heartbeat.sent = now;
    heartbeat.wants_reply = asks || acts();
    heartbeat.asks_nothing = acts() && !contact.asks_promise;
    heartbeat.promise = acts() ? contact.promise : Duration{0};
    if (heartbeat.asks_nothing)
        peers.last_without_promise = now;
    heartbeat.primary = primary;
    if (acts() && office->handover)
        heartbeat.successor = office->handover->announced();
    heartbeat.config_version = configuration().version;
    if (lacks_configuration(to))
        heartbeat.configuration = configuration();
    if (role == Role::primary) {
        heartbeat.history = history;
        heartbeat.history_confirmed = local.position.lsn;
        heartbeat.evidence = local.evidence;
    }
    heartbeat.self = own_report(peers.rounds % rounds_between_link_reports == 0);
    add_news(to, heartbeat);
    return heartbeat;
}

void Node::Impl::heartbeat_round() {
    if (acts()) {
        consider_contact();
        consider_promise();
    }
    ++peers.rounds;
    peers.round_sent = now;
    const std::vector<Peer> chosen = peers_of_round();
    out.reserve(out.size() + chosen.size() + 2); // with the lease: heartbeats are large, and would be moved each time it grows
    for (const Peer &peer : chosen) {
        if (peer.asks)
            asked(peer.id);
        send(peer.id, make_heartbeat(peer.id, peer.asks));
    }
    if (acts()) {
        if (peers.rounds % rounds_between_strangers == 0) // a new identity at a member's address may know nobody else
            for (NodeId peer : peers.connected)
                if (!configuration().find(peer))
                    send(peer, make_heartbeat(peer, true));
        update_record();
        advance_configuration();
        update_lease();
    }
    const Member *mine = configuration().find(durable.self);
    // Address or priority changed since: the primary shall record it.
    if (role == Role::standby && primary != NodeId::none && mine && described(*mine, own_member()) != *mine)
        send(primary, JoinRequest{own_member(), settings.system_identifier});
}

void Node::Impl::on_heartbeat_reply(const Message &message, const HeartbeatReply &reply) {
    learn(reply.self);
    learn(message.from, reply.table, reply.rumours);
    if (reply.sent <= now)
        peers.table.answered(message.from, now - reply.sent);
    peers.stored_versions[message.from] = reply.config_version;
    compare_configurations(message.from, reply.config_version, true);
    if (acts() && message.term > durable.term)
        return deposed_by(message, reply.config_version);
    if (!acts() || message.term != durable.term || !reply.follows)
        return;
    if (reply.sent < started || reply.sent > now)
        return; // it answers the process before this one, which has lost its lease
    if (office->handover)
        office->handover->note_reply(message.from, reply, now);
    contact.count(message.from, reply, asked_promise(), peers.last_without_promise, now);
    if (!contact.asks_promise) {
        consider_contact();
        if (contact.asks_promise)
            heartbeat_round(); // the answers to this one bring the lease back
    }
    update_record();
    advance_configuration();
    update_lease();
}

// ---- lease -----------------------------------------------------------------------------------------------

// Whoever hears a primary promises it not to elect another.  One that can't hear a majority must not hold
// such promises: perhaps those who keep them could reach each other.  It leads on, and asks again as soon
// as a majority answers (CheckQuorum, Raft thesis, 6.2).
void Node::Impl::consider_contact() {
    contact.asks_promise = contact.hears_majority(configuration(), durable.self, peers.round_sent, office->since, lease(), now);
}

// Whoever was silent and speaks again was not dead.  A failover for that would have helped nobody.  Any voter may be the next primary; but in
// large clusters only the primary speaks to them all in each round.
void Node::Impl::notice_silence(const Message &message) {
    const auto *heartbeat = std::get_if<Heartbeat>(&message.body);
    const bool regular = configuration().members.size() <= all_to_all_members_max || (heartbeat && heartbeat->primary == message.from);
    const MemberTable::Row *row = peers.table.find(message.from);
    const bool same_run = row && row->heard_in == message.instance && row->run.instance == message.instance;
    if (regular && same_run && row->heard != long_ago && configuration().is_voter(message.from))
        peers.silences.add(now - row->heard, lease(), now);
}

// A short promise lets the others replace a silent primary soon.  Where a failover without need could lose commits, it is as long as
// the lease.
void Node::Impl::consider_promise() {
    const Duration before = asked_promise();
    const bool saves_next = saves.again_due <= now;                                     // a busy disk may take longer than it ever did
    const bool settled = now - std::max(started, office->since) >= settings.learns_for; // a new primary's disk is busy at first
    const bool less = configuration().lease_learned && sync_protects() && settled && !saves_next;
    contact.promise = less ? peers.silences.tell(lease(), voters_interval(), majority_rtt()) : Duration{0};
    promise_changed(before);
}

// What was promised counts for no more than it was, and no less is promised before the primary itself counts on less.
void Node::Impl::promise_changed(Duration before) {
    const Duration after = asked_promise();
    if (after > before && !planted(Bug::longer_lease_at_once))
        contact.leases.lengthened(LeaseTracker::usable(after) - LeaseTracker::usable(before));
    if (after < before && configuration().voter_count() > 1)
        update_lease();
}

// The term of another primary, by its own word; none: there is no later one.  Where a failed save takes back that an only voter has
// stepped down this is still known, and no other voter keeps it from acknowledging.
Term Node::Impl::successors_term() const {
    Term latest = Term::none;
    for (const Member &member : configuration().members)
        if (const MemberTable::Row *row = peers.table.find(member.id); row && member.id != durable.self && row->report.role == Role::primary)
            latest = std::max(latest, row->report.term);
    return votes_alone() && latest > durable.term ? latest : Term::none;
}

void Node::Impl::update_lease() {
    Instant until = long_ago;
    const bool meet = postgres_meets(configuration().sync) || planted(Bug::rules_not_compared);
    const bool may_acknowledge = office->term_in_force && sync.known && meet && asked_everybody() && !office->handover && successors_term() == Term::none;
    if (may_acknowledge)
        until = contact.leases.until(configuration(), durable.self, peers.round_sent, asked_promise());
    if (may_acknowledge && planted(Bug::no_check_quorum))
        until = now + lease();
    if (until <= now)
        until = long_ago;
    if (until != office->lease_until) {
        office->lease_until = until;
        out.push_back(SetLease{until});
    }
    if (role != Role::primary)
        return;
    const bool fenced = until == long_ago;
    if (fenced && !office->fenced_noted && may_acknowledge) {
        reason = "fenced: no majority of voters answers";
        note("fenced", reason);
    } else if (!fenced && office->fenced_noted) {
        reason = "a majority of voters answers again";
        note("unfenced", reason);
    }
    if (may_acknowledge)
        office->fenced_noted = fenced;
}

// ---- configuration -------------------------------------------------------------------------------------

// I8: in force once a majority of its own voters has stored it.
void Node::Impl::update_record() {
    peers.stored_versions[durable.self] = configuration().version;
    if (office->record_in_force || configuration().version.term != durable.term)
        return;
    std::set<NodeId> stored;
    for (const auto &[id, version] : peers.stored_versions)
        if (version == configuration().version)
            stored.insert(id);
    if (!has_majority(configuration(), stored))
        return;
    office->record_in_force = office->term_in_force = true;
    trace("configuration " + std::to_string(raw(configuration().version.term)) + "." +
          std::to_string(configuration().version.index) + " is committed");
    apply_sync();
}

bool Node::Impl::near(const LocalState &theirs) const {
    return theirs.position.timeline == local.position.timeline &&
           raw(theirs.position.lsn) + caught_up_bytes > raw(local.position.lsn);
}

// Can it hold copies of what this winner writes, from the first moment on?  It is a standby that has just voted, or was
// heard a moment ago: most votes come later than the one that makes the majority.  The last primary can't: if it lives,
// it restarts.  Who comes back, and is not in S yet, has to be near the end of the WAL: commits shall not wait for
// that.
bool Node::Impl::will_follow(const Member &member, const Ballot &won) const {
    if (!member.voter || member.kind != MemberKind::data || member.id == election.predecessor)
        return false;
    const MemberTable::Row *row = peers.table.find(member.id);
    if (row && !can_switch_timeline(member.id))
        return false;
    const bool heard = row && row->report.local.in_recovery && peers.connected.contains(member.id) &&
                       liveness(member.id, now) == Liveness::alive && !planted(Bug::late_voters_left_out);
    return contains(configuration().sync.set, member.id) ? heard || won.granted.contains(member.id)
                                                         : heard && near(row->report.local) && !row->report.reads_only && !configuration().is_fenced(member);
}

// I5, I9: "w members of S, the primary counted" holds only for a primary in S; and those who are gone shall not make
// commits wait, where that is safe.
void Node::Impl::first_record(const Ballot &won) {
    Configuration first = configuration();
    std::set<NodeId> there;
    for (const Member &member : first.members)
        if (will_follow(member, won))
            there.insert(member.id);
    election.predecessor = NodeId::none;
    first.sync = first_rule(first, durable.self, there, won.equal, min_sync_standbys());
    std::string why = "first configuration of the term";
    for (NodeId id : configuration().sync.set)
        if (!contains(first.sync.set, id))
            why += ", sync set loses " + name_of(id) + ": cannot follow yet";
    if (first.sync.set.size() < configuration().sync.set.size())
        note("configuration", why);
    record(std::move(first), why);
}

// A lease already running stays: until the new record is in force, what PostgreSQL waits for meets
// the old record and the new one (I9).
void Node::Impl::record(Configuration next, const std::string &why) {
    const Duration before = lease(), promise_before = asked_promise();
    office->voted_alone = votes_alone();
    next.version = {durable.term, configuration().version.index + 1};
    next.recorded_by = durable.self;
    durable.configuration = std::move(next);
    office->record_in_force = false;
    persist();
    if (lease() < before)
        contact.promises_cut = now;
    promise_changed(promise_before);
    trace("writes configuration " + std::to_string(raw(durable.term)) + "." +
          std::to_string(configuration().version.index) + ": " + why);
    if (planted(Bug::loosen_before_in_force))
        apply_sync();
    out.push_back(SetPeers{configuration().members});
    heartbeat_round();
}

// What is read after a stall may come from a node that has died since, so hearing it does not make it a voter,
// nor lets it into S: an answer to a question that was asked a moment ago does.  The record that names it needs it
// at once, or commits do.
bool Node::Impl::answers(NodeId id) const {
    const Instant asked = acts() ? contact.heard.newest_answered(id) : long_ago;
    return asked != long_ago && now - asked < std::max(heartbeat_interval() * 3, lease() / 2);
}

MembershipFacts Node::Impl::membership_facts() const {
    MembershipFacts facts;
    facts.self = durable.self;
    facts.synchronous = office->wishes.settings.synchronous.value_or(planted(Bug::own_mode_counts) ? settings.synchronous : configuration().synchronous);
    facts.settings = office->wishes.settings;
    facts.fences = office->wishes.fences;
    facts.members_max = settings.members_max;
    facts.min_sync_standbys = min_sync_standbys();
    facts.replaced = contact.replaced;
    facts.replaced.insert(office->wishes.removals.begin(), office->wishes.removals.end());
    facts.unwanted = office->wishes.removals;
    facts.paused = office->wishes.pause;
    facts.applicants = contact.applicants;
    facts.caught_up.insert(durable.self);
    facts.ready.insert(durable.self);
    for (const Member &member : configuration().members) {
        const MemberTable::Row *row = peers.table.find(member.id);
        if (member.id != durable.self && row && row->report.reads_only && !planted(Bug::readers_vote))
            facts.readers.insert(member.id);
        if (!settings.zone.empty() && (member.id == durable.self || (row && !row->report.zone.empty())))
            facts.zones[member.id] = member.id == durable.self ? settings.zone : row->report.zone;
        if (member.id == durable.self || !row || liveness(member.id, now) != Liveness::alive)
            continue;
        const LocalState &theirs = row->report.local;
        if (row->report.role != Role::standby || row->report.term != durable.term ||
            !((theirs.streaming && near(theirs)) || member.kind == MemberKind::witness))
            continue;
        if (!answers(member.id))
            continue;
        facts.caught_up.insert(member.id);
        if (configuration().is_fenced(member))
            continue;
        if (auto watch = copies.streams.find(member.id); watch != copies.streams.end() && watch->second.steady(now, stream_patience()))
            facts.ready.insert(member.id);
    }
    for (const auto &[id, watch] : copies.streams)
        if (watch.lost())
            facts.lost[id] = why_lost(id);
    for (const Member &member : configuration().members)
        if (member.id != durable.self && configuration().is_fenced(member))
            facts.lost[member.id] = "fenced by an operator";
    return facts;
}

// The only voter has given a second one its vote, and that is gone before it has stored the record.  Without this, nobody
// could ever change it.  Each majority so far has needed this node, so no election can have been won without it (I8).
void Node::Impl::take_back_vote() {
    if (!office->voted_alone || configuration().voter_count() != 2)
        return;
    Configuration next = configuration();
    const auto second = std::ranges::find_if(next.members, [&](const Member &m) { return m.voter && m.id != durable.self; });
    if (now < contact.heard.newest_answered(second->id) + lease())
        return;
    second->voter = false;
    note("configuration", second->name + " no longer votes: it became unreachable before it had confirmed its new role");
    record(next, "takes the vote of " + second->name + " back");
}

void Node::Impl::advance_configuration() {
    if (role == Role::primary)
        watch_streams();
    if (saves.doubtful) // first the record of now has to be on disk
        return;
    const bool complete = office->record_in_force || planted(Bug::change_before_in_force);
    if (role != Role::primary || configuration().version.term != durable.term)
        return;
    if (!complete)
        return take_back_vote();
    if (configuration().find(durable.self)) // as a standby it would tell its primary where it is now
        contact.applicants[durable.self] = own_member();
    for (auto it = contact.applicants.begin(); it != contact.applicants.end();) {
        const Member *member = configuration().find(it->first);
        const bool settled = member && described(*member, it->second) == *member;
        it = settled ? contact.applicants.erase(it) : std::next(it);
    }
    std::erase_if(contact.replaced, [&](NodeId id) { // gone at last, or back before it was removed
        return !configuration().find(id) || liveness(id, now) == Liveness::alive;
    });
    std::erase_if(office->wishes.removals, [&](NodeId id) { return !configuration().find(id) || liveness(id, now) == Liveness::alive; });
    if (office->wishes.pause == configuration().paused)
        office->wishes.pause.reset();
    std::erase_if(office->wishes.fences, [&](const FenceWanted &fence) { return with(configuration(), fence) == configuration(); });

    if (configuration().sync.quorum == 1) // min_sync_standbys may have changed
        apply_sync();
    if (office->postgres_first) {
        finish_postgres_first();
        return;
    }
    if (!sync.known || sync.pending || !(sync.in_effect == spread(configuration().sync)))
        return; // the last step is not complete yet
    // Who of S hangs nobody knows, so all were taken for lost.  Those who do not are seen now, before w falls further.
    if (now - copies.hung_loosened_at < stream_patience() / 2)
        return;
    std::optional<MembershipStep> step = next_step(configuration(), membership_facts());
    if (!step)
        return;
    note("configuration", step->reason);
    if (step->postgres_first) {
        office->postgres_first = step;
        apply_sync();
    } else {
        record(step->next, step->reason);
    }
}

// PostgreSQL waits for the new rule, or soon will.  Once w members have all that came before, it is
// recorded.  If it isn't wanted any more, because a member that it needs died, PostgreSQL goes back to the record.
void Node::Impl::finish_postgres_first() {
    const std::optional<MembershipStep> wanted = next_step(configuration(), membership_facts());
    const bool still_wanted = wanted && wanted->postgres_first && wanted->next.sync == office->postgres_first->next.sync;
    const bool somebody_enters = office->postgres_first->next.sync.set.size() > configuration().sync.set.size(); // and may have gone since
    const bool caught_up = office->catch_up_to && caught_up_to(*office->catch_up_to, office->postgres_first->next.sync) && (still_wanted || !somebody_enters);
    if (caught_up || (office->catch_up_to && planted(Bug::raise_w_without_catch_up))) {
        const MembershipStep step = *office->postgres_first;
        office->postgres_first.reset();
        office->catch_up_to.reset();
        record(step.next, step.reason);
        return;
    }
    if (still_wanted)
        return;
    note("configuration", "canceled: " + office->postgres_first->reason);
    for (NodeId id : office->postgres_first->next.sync.set) // who fails while it comes in has made commits wait
        if (auto watch = copies.streams.find(id); watch != copies.streams.end() && !contains(configuration().sync.set, id) &&
                                                  !watch->second.steady(now, stream_patience()))
            watch->second.lose(stream_patience());
    office->postgres_first.reset();
    office->catch_up_to.reset();
    apply_sync();
}

bool Node::Impl::caught_up_to(Lsn lsn, const SyncRule &rule) const {
    std::size_t have = contains(rule.set, durable.self);
    for (NodeId id : rule.set) {
        const MemberTable::Row *row = peers.table.find(id);
        if (id != durable.self && row && row->report.term == durable.term && row->report.local.streaming &&
            row->report.local.position.timeline == local.position.timeline && row->report.local.position.lsn >= lsn)
            ++have;
    }
    return have >= rule.quorum;
}

// The rule PostgreSQL shall wait for now: the step that goes to it first, else the record.  A primary
// keeps the old rule until the new record is in force.  So does a deposed one, whatever the record of its
// successor says: commits that still wait here would be seen by its readers, and then vanish.
void Node::Impl::apply_sync() {
    if (settings.kind == MemberKind::witness || role == Role::deposed)
        return;
    if (role == Role::primary && !office->record_in_force && !planted(Bug::loosen_before_in_force))
        return;
    if (role == Role::primary && saves.doubtful)
        return;
    if (!knows_zones())
        return;
    const SyncRule rule = spread(acts() && office->postgres_first ? office->postgres_first->next.sync : configuration().sync);
    if (sync.asked == rule)
        return;
    sync.asked = rule;
    if (sync.known && !sync.pending && sync.in_effect == rule)
        return;
    sync.pending = true;
    sync.under_way.push_back(rule);
    ApplySync apply{rule, {}};
    for (NodeId id : rule.set)
        apply.names.push_back(name_of(id));
    out.push_back(std::move(apply));
}

// A standby is asked for every rule that its primary records, and can be elected in the middle of that.
bool Node::Impl::postgres_meets(const SyncRule &recorded) const {
    const auto meets = [&](const SyncRule &rule) { return rules_meet(rule, recorded, durable.self); };
    return meets(sync.in_effect) && std::all_of(sync.under_way.begin(), sync.under_way.end(), meets);
}

void Node::Impl::sync_in_effect_now(const SyncRule &rule) {
    if (copies.hung_at && rule.quorum > 1 && rule.quorum < sync.in_effect.quorum)
        copies.hung_loosened_at = now;
    if (copies.hung_at && rule.quorum == sync.in_effect.quorum && rule.set != sync.in_effect.set)
        copies.listening_since = now; // who was to blame has left: the others get new time
    sync.in_effect = rule;
    copies.confirmed = Lsn::none; // that was by the rule before
    copies.confirmed_grew = now;
    sync.known = true;
    if (sync.asked == rule) {
        sync.pending = false;
        sync.under_way.clear();
    }
    if (acts()) {
        office->catch_up_to.reset();
        advance_configuration();
        update_lease();
    }
}

// ---- promotion, stepping down -----------------------------------------------------------------------------

void Node::Impl::promoted(const LocalState &state, const History &own) {
    local = state;
    history = own;
    if (role != Role::promoting) {
        check_writable(); // another term began meanwhile
        return;
    }
    if (state.position.timeline > timeline_of(durable.term) && !planted(Bug::number_not_claimed)) {
        stand_for_timeline();
        return;
    }
    election.failures = 0;
    following.limits = {};
    if (state.position.timeline != timeline_of(durable.term)) { // asked for in an earlier term, done late
        promotion_failed({"PostgreSQL opened on timeline " + std::to_string(raw(state.position.timeline))});
        return;
    }
    become(Role::primary, "open for writes on timeline " + std::to_string(raw(state.position.timeline)));
    office->opened_at = state.position.lsn;
    correct_forced_timeline();
    remember(); // PostgreSQL says this only once, and the first change of the record may fail to be saved
    heartbeat_round();
    peers.heartbeat_due = now + heartbeat_interval();
}

void Node::Impl::promotion_failed(const PromotionFailed &event) {
    if (role != Role::promoting)
        return;
    if (event.refused || election.failures > 0) // others first: the next answer to this one will rarely be another, and each attempt takes a term
        election.stands_again_at = now + lease() * (1 << std::min(election.failures, 3u));
    ++election.failures;
    send_members(Resign{false});
    step_down("promotion failed: " + event.reason);
}

// Elected, as the first, or again after a restart.
void Node::Impl::enter_office() {
    primary = durable.self;
    promised = {.resigned = promised.resigned}; // the rest was about the primary before
    campaign = {};
    demotion = {};
    election.for_successor = {};
    office.emplace();
    contact = {};
    copies = {};
}

void Node::Impl::leave_office() {
    office.reset();
    contact.leases.clear(); // a lease that was given up for cause does not come back by old answers, should this step be undone
    out.push_back(SetLease{long_ago});
}

void Node::Impl::step_down(const std::string &why) {
    leave_office();
    follow_nobody();
    promised.until = now;
    promised.over = false;
    become(local.in_recovery ? Role::standby : Role::deposed, why);
    schedule_election();
}

} // namespace pg_ha
