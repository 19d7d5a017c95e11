// SPDX-License-Identifier: PostgreSQL
#include "following.hpp"

#include "core/address_text.hpp"
#include "driver/conninfo_value.hpp"
#include "driver/following_text.hpp"
#include "driver/outside.hpp"
#include "driver/rejoin_journal.hpp"
#include "gate_control.hpp"
#include "identity.hpp"
#include "local_state.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "probes/ignored_checks.hpp"
#include "rejoin_request.hpp"
#include "router_key_file.hpp"
#include "shared/config_state.hpp"
#include "shared/control_file.hpp"
#include "shared/guc.hpp"
#include "shared/own_limits.hpp"
#include "shared/stream_error.hpp"
#include "shared/timeline_files.hpp"
#include "shared/verification.hpp"
#include "start/recovery_limits.hpp"
#include "start/rejoin.hpp"

extern "C" {
#include "access/xlog.h"
#include "postmaster/postmaster.h"
#include "replication/walreceiver.h"
}

#include <algorithm>
#include <ranges>

namespace pg_ha {

namespace {

using namespace std::chrono_literals;
using UpstreamState = UpstreamAnswer::State;

constexpr Duration probe_interval = 1s;
constexpr Duration answer_lifetime = 10s;

// The source's hosts are asked even while the stream works: a primary that was replaced may go on sending, and a
// firewall may refuse only new connections.
constexpr Duration rival_interval = 30s;

// After a clean shutdown of the source's primary: how long a standby must stay one to show that no failover has begun,
// and how often the hosts are asked.
constexpr Duration settling_time = 1s;
constexpr Duration watch_interval = 250ms;

// A failover discards little WAL. A source that was restored to an earlier time must not take this copy along.
constexpr std::uint64_t automatic_loss_max = 64 << 20;

constexpr Duration silent_stream_timeout = 5s;
constexpr Duration turn_without_stream = 10ms;

// After a start, the other followers get this long to report that one of them streams from the source.
constexpr Duration greeting_time = 1s;

// A follower in a rejoin is not heard. The next one waits for it, so that the site keeps a whole copy.
constexpr Duration rejoin_turn_timeout = 10min;

constexpr std::uint32_t refusals_for_missing_wal = 2;

std::string with_own_name(const std::string &login) {
    return login + " application_name=" + quote_conninfo(std::string(follower_prefix) + guc_node_name);
}

std::string with_server(const std::string &login, const Endpoint &server) {
    return login + " host=" + quote_conninfo(server.host) + " port=" + std::to_string(server.port);
}

Lsn end_reported_by_sender() {
    SpinLockAcquire(&WalRcv->mutex);
    const XLogRecPtr end = WalRcv->latestWalEnd;
    SpinLockRelease(&WalRcv->mutex);
    return Lsn{end};
}

// What WAL replay waits for, or the first failure of the schema check.
std::string defect_of_follower() {
    if (Text text; shared->replay_waits_for.read(&text) != 0 && text[0] != '\0')
        return text;
    static const auto trial = std::make_unique<SchemaReport>();
    static uint32 version = 0;
    if (shared->schema.version() != version)
        version = shared->schema.read(trial.get());
    for (const SchemaFailure &failure : std::span(trial->failures).first(version != 0 ? trial->failure_count : 0))
        if ((ignored_defects() & bit_of(static_cast<Defect>(failure.finding.defect))) == 0)
            return failure.finding.detail;
    return "";
}

// The part of a report that the others should learn at once.
auto urgent_part(const Follower &report) {
    return std::tuple(report.upstream, report.is_streaming, report.reaches_source, report.halt, report.is_opening,
                      report.yields_to, report.ends_with_shutdown, report.is_streaming ? Position{} : report.position);
}

} // namespace

std::string FollowerNode::in_state_directory(const char *name) { return std::string(state_directory()) + name; }

FollowerNode::FollowerNode(Runtime &runtime)
    : runtime_(runtime), credentials_(read_credentials(credential_files())), started_(runtime.now()) {
    const Settings settings = make_settings(credentials_.secret);
    self_ = {.name = settings.node_name, .peer = settings.peer, .postgres = settings.postgres, .is_alive = true};
    self_.http_port = static_cast<std::uint16_t>(guc_http_port);
    for (const Follower &other : stored_followers(state_directory()))
        others_[other.name].report = other;
    before_promotion_ = parse_record<Follower>(os::read_for_edit(in_state_directory(promotion_file)));
    reload();
    close_gate();
    runtime_.open(make_net_options(credentials_, settings, self_.id()));
    note_certificate(credentials_);
    update_router_key_file(credentials_.secret);
    if (const std::string report = rejoin_take_report(); !report.empty())
        ereport(LOG, (errmsg("pg_ha: %s", report.c_str())));
}

void FollowerNode::reload() {
    const std::optional<Source> source = read_source(in_state_directory(source_file));
    if (!source)
        throw std::runtime_error("file \"" + in_state_directory(source_file) + "\" is gone: restart this server");
    if (record_text(*source) != record_text(std::exchange(source_, *source)))
        close_gate();
    runtime_.set_seeds(make_net_options(credentials_, make_settings(credentials_.secret), self_.id()).seeds);
}

// ---- the other followers ----

void FollowerNode::link_up(NodeId peer) {
    links_.insert(peer);
    report_due_ = long_ago;
}

void FollowerNode::peer_gone(NodeId peer) {
    links_.erase(peer);
    for (Other &other : others_ | std::views::values)
        if (other.report.id() == peer && other.report.halt != Halt::promoting) // that one returns as the primary
            other.heard = std::min(other.heard, runtime_.now() - std::chrono::milliseconds(guc_lease_duration_ms));
}

// To the heartbeat of a server that is no member, a primary replies with a rejection, and a standby with the members.
void FollowerNode::hear(const Message &message) {
    const auto *heartbeat = std::get_if<Heartbeat>(&message.body);
    if (std::holds_alternative<Rejected>(message.body) || (heartbeat != nullptr && heartbeat->configuration))
        has_found_primary_ = true;
    std::optional<Follower> report = parse_record<Follower>(outside_board().said_by(message.from).follower);
    if (heartbeat == nullptr || !report || report->name == self_.name)
        return;
    bool is_new = false;
    for (const auto &[name, peer] : std::exchange(report->hears, {}))
        if (name != self_.name && others_.try_emplace(name, Other{{.name = name, .peer = peer, .postgres = {}}}).second)
            is_new = true;
    Other &other = others_[report->name];
    is_new = is_new || other.report.peer != report->peer || other.report.postgres != report->postgres;
    has_changed_ = has_changed_ || is_new || urgent_part(other.report) != urgent_part(*report);
    other = {*report, runtime_.now()};
    other.report.is_alive = true;
    links_.insert(message.from);
    if (!is_new)
        return;
    store_followers();
    report_due_ = long_ago;
}

void FollowerNode::store_followers() try {
    std::string lines;
    for (const Other &other : others_ | std::views::values)
        lines += record_text(Follower{other.report.name, other.report.peer, other.report.postgres}) + "\n";
    os::write_file(in_state_directory(followers_file), lines);
    reload();
} catch (const std::runtime_error &error) {
    ereport(WARNING, (errmsg("pg_ha: %s", error.what())));
}

std::vector<Follower> FollowerNode::site() const {
    std::vector<Follower> all = {self_};
    for (const Other &other : others_ | std::views::values)
        all.push_back(other.report);
    std::ranges::sort(all, {}, &Follower::name);
    return all;
}

bool FollowerNode::site_streams() const { return std::ranges::any_of(site(), &Follower::is_head_of_stream); }

void FollowerNode::report(Instant now) {
    const std::string problem =
        self_.problem.empty() && self_.is_streaming ? "streams from " + self_.upstream : self_.problem;
    if (!problem.empty() && problem != std::exchange(logged_, problem))
        ereport(LOG, (errmsg("pg_ha: this follower %s", problem.c_str())));
    if (now < report_due_ && urgent_part(self_) == urgent_part(reported_))
        return;
    reported_ = self_;
    report_due_ = now + std::chrono::milliseconds(guc_heartbeat_interval_ms);
    has_changed_ = true;
    for (const auto &[name, other] : others_)
        if (other.report.is_alive)
            reported_.hears[name] = other.report.peer;
    outside_board().tell({.follower = record_text(reported_)});
    Heartbeat heartbeat;
    heartbeat.self.id = self_.id();
    for (const NodeId peer : links_)
        runtime_.send({credentials_.secret.cluster, self_.id(), peer, Incarnation::none, Term::none, heartbeat});
    outside_board().tell({});
}

// ---- one turn ----

FollowerNode::Outcome FollowerNode::work(Instant now) {
    if (has_found_primary_ && !before_promotion_) {
        close_gate();
        return Outcome::found_primary;
    }
    if (self_.is_opening && !awaits_others_ && !RecoveryInProgress())
        return Outcome::promoted;
    observe(now);
    steer(now);
    if (self_.is_opening)
        continue_promotion(now);
    take_higher_limits();
    waker_.poll(now);
    report(now);
    const Instant routine = self_.is_streaming && site_streams() ? report_due_ : now + turn_without_stream;
    next_turn_ = std::min({routine, waker_.next_poll(), promotion_.next_poll(now)});
    return Outcome::continues;
}

void FollowerNode::observe(Instant now) {
    for (Other &other : others_ | std::views::values)
        other.report.is_alive = now - std::chrono::milliseconds(guc_lease_duration_ms) < other.heard;
    local_ = look_at_server();
    const Position position = local_.position_known ? local_.position : Position{};
    if (std::exchange(self_.position, position) != position)
        moved_ = now;
    self_.replayed = local_.replayed;
    self_.ends_with_shutdown = position.lsn == local_.replayed && is_end_of_shutdown_checkpoint(raw(position.lsn));
    self_.defect = defect_of_follower();

    const Instant silent_since{std::chrono::nanoseconds(pg_atomic_read_u64(&shared->stream_silent_since_ns))};
    if (shared->gate.is_open() && silent_since != Instant{} &&
        now - std::max(silent_since, opened_) > silent_stream_timeout)
        close_gate();
    self_.is_streaming =
        local_.streaming && shared->gate.admits(shared->gate.connection()) && position != lacks_wal_at_;
    self_.streams_from_source = self_.is_streaming && !others_.contains(self_.upstream);
    if (self_.is_head_of_stream())
        self_.source_end = std::max(end_reported_by_sender(), position.lsn);
    self_.lag_ms = delay_.look(end_of_source(site()), local_.replayed, now) / 1ms;

    if (pg_atomic_read_u32(&shared->stream_lacks_wal) >= refusals_for_missing_wal)
        lacks_wal_at_ = position;
    if (self_.halt != Halt::diverged)
        self_.halt = local_.position_known && position == lacks_wal_at_ ? Halt::lacks_wal : Halt::none;
    if (self_.halt == Halt::none)
        may_replace_data_ = false;
    // Without the source, no follower can learn of newer login rules.
    if (local_.position_known && now - std::max(started_ + greeting_time, site_streamed_) > probe_interval)
        pg_atomic_write_u32(&config_state->has_caught_up, 1);
    const std::vector<Follower> all = site();
    const auto promoting = std::ranges::find_if(all, [this](const Follower &each) {
        return each.is_alive && each.halt == Halt::promoting && each.name != self_.name;
    });
    self_.yields_to = promoting == all.end() ? "" : promoting->name;
    if (!before_promotion_)
        return;
    self_.halt = Halt::promoting;
    self_.position = before_promotion_->position;
    self_.ends_with_shutdown = before_promotion_->ends_with_shutdown;
    const std::string &failure = promotion_.failure().reason;
    self_.problem = self_.is_opening     ? "is being promoted"
                    : has_found_primary_ ? "was to be promoted, but another server is the primary: run \"pg_hactl "
                                           "leave --local-only\" there, and join again"
                                         : "was not promoted" + (failure.empty() ? "" : " (" + failure + ")") +
                                               ": repeat \"pg_hactl promote\" there, or \"pg_hactl follow\"";
}

// False if this host of the source may have acknowledged a commit since the site's stream has ended.
bool FollowerNode::is_quiet(const std::string &address, const UpstreamAnswer &answer, Instant now) {
    if (site_streamed_ == now) {
        const bool is_sender = std::ranges::contains(site(), address, &Follower::upstream);
        const bool refuses = answer.state == UpstreamState::stopped;
        // A sender runs, so its refusal comes from a firewall, and would prove nothing later either.
        if (is_sender ? !refuses || answer.asked < stream_began_ : refuses && now - rival_interval < answer.asked)
            unsettled_.erase(address);
        else
            unsettled_.insert(address);
    }
    if (answer.asked <= site_streamed_ || answer.state == UpstreamState::changing)
        return true;
    if (answer.state == UpstreamState::stopped)
        return !unsettled_.contains(address);
    if (answer.state != UpstreamState::standby || answer.wal.position().timeline > self_.position.timeline)
        return false;
    if (answer.asked > site_streamed_ + settling_time)
        unsettled_.erase(address);
    return true;
}

// Returns the primary with the newest timeline, or else the standby with the most WAL if that is ahead of this server.
std::optional<FollowerNode::Target> FollowerNode::look_at_source(Instant now) {
    const bool is_flowing = site_streams();
    stream_began_ = is_flowing ? std::min(stream_began_, now) : never;
    if (is_flowing)
        site_streamed_ = now;
    const bool is_needed = !is_flowing || self_.halt != Halt::none;
    bool has_watched = is_flowing || self_.has_watched_source || std::ranges::any_of(site(), [](const Follower &each) {
                           return each.is_alive && each.has_watched_source;
                       });
    if (now - 3 * probe_interval > last_turn_) // this worker was frozen
        has_watched = false;
    last_turn_ = now;
    const bool is_watching = self_.has_watched_source && self_.ends_with_shutdown;
    const Duration interval = !is_needed ? rival_interval : is_watching ? watch_interval : probe_interval;
    std::optional<Target> best;
    const auto rank = [](const UpstreamAnswer &answer) { return std::pair(answer.state, answer.wal.position()); };
    source_hosts_.clear();
    for (const Endpoint &host : source_.hosts) {
        const std::string address = address_text(host), login = with_own_name(source_.login);
        UpstreamProbe &probe = probes_[address];
        probe.ask(host, login, interval, now);
        const UpstreamAnswer &answer = probe.newest();
        const bool is_current = answer.asked > site_streamed_;
        if (!is_quiet(address, answer, now))
            has_watched = false;
        const bool is_recent = is_current && now - 3 * probe_interval < answer.asked;
        source_hosts_.push_back({host, is_recent && answer.state == UpstreamState::stopped,
                                 is_current ? answer.words() : "has not answered yet",
                                 is_recent && answer.state == UpstreamState::standby});
        const bool is_useful = answer.state == UpstreamState::primary ||
                               (answer.state == UpstreamState::standby && answer.wal.position() > self_.position);
        if (is_useful && now - answer_lifetime < answer.asked && (!best || rank(answer) > rank(best->answer)))
            best = {address, host, login, nullptr, answer};
    }
    // Once lost, the evidence returns only with the stream. So the report of another follower counts only at a start.
    if (is_flowing || self_.has_watched_source || now - started_ < greeting_time)
        self_.has_watched_source = has_watched;
    if (!self_.is_head_of_stream())
        self_.source_end = best && best->is_authority() && is_needed ? best->answer.wal.end : Lsn::none;
    self_.reaches_source = self_.streams_from_source || (best && is_needed);
    return best;
}

bool FollowerNode::Target::is_authority() const {
    return follower != nullptr ? follower->is_head_of_stream() : answer.state == UpstreamState::primary;
}

void FollowerNode::steer(Instant now) {
    const std::optional<Target> source = look_at_source(now);
    if (before_promotion_)
        return;
    self_.problem = local_.position_known ? "" : "replays its own WAL";
    if (!local_.position_known || (!others_.empty() && now - started_ < greeting_time && !site_streams()))
        return;
    const std::vector<Follower> all = site();
    const Follower *head = choose_head(all);
    std::optional<Target> target = source;
    if (head != nullptr && head->name != self_.name) {
        target = {head->name, head->postgres, with_own_name(source_.login_in_site), head};
        if (self_.is_streaming && self_.upstream == head->name)
            return;
        UpstreamProbe &probe = probes_[address_text(head->postgres)];
        probe.ask(head->postgres, target->login, probe_interval, now);
        target->answer = probe.newest();
    } else if (self_.streams_from_source) {
        const bool has_primary = source && source->is_authority();
        if (has_primary && source->name == self_.upstream)
            self_.upstream_is_primary = true; // a standby of the source has been promoted
        if (!has_primary || source->name == self_.upstream ||
            (self_.upstream_is_primary && source->answer.wal.position().timeline <= self_.position.timeline))
            return;
    }
    if (!target || target->name != self_.upstream)
        close_gate();
    if (target)
        approach(*target, source, now);
    else if (self_.halt != Halt::none)
        self_.problem = "has stopped streaming, and waits for the source's primary";
}

// Compares this server's WAL with the target's, and streams from it or prepares a rejoin.
void FollowerNode::approach(const Target &target, const std::optional<Target> &source, Instant now) {
    self_.upstream = target.name;
    self_.problem = reported_.upstream == target.name ? reported_.problem : "";
    if (target.answer.asked < moved_ || target.answer.asked < now - answer_lifetime)
        return;
    if (!target.answer.error.empty()) {
        self_.problem = "does not stream: " + target.name + " " + target.answer.error;
        return;
    }
    const WalExtent own = {history_of(self_.position.timeline), self_.position.lsn};
    const Timeline theirs = target.answer.wal.position().timeline;
    WalRelation relation = relation_of(target.answer.wal, own);
    const bool is_primary = target.follower == nullptr && target.is_authority();
    source_went_back_ =
        source_went_back_ || (is_primary && relation == WalRelation::is_behind && theirs == self_.position.timeline);
    if (source_went_back_)
        relation = WalRelation::shares_numbers;

    bool is_automatic = false;
    if (relation == WalRelation::contains) {
        self_.halt = self_.halt == Halt::diverged ? Halt::none : self_.halt;
        open_gate(target);
        const std::string error = newest_stream_error();
        self_.problem = error.empty() ? "" : "does not stream from " + target.name + ": " + error;
        if (pg_atomic_read_u32(&shared->stream_lacks_wal) < refusals_for_missing_wal)
            return;
        self_.problem = "needs WAL from " + to_string(self_.position) + " on, which " + target.name + " has removed";
        is_automatic = target.follower != nullptr;
    } else {
        close_gate();
        self_.upstream = target.name;
        self_.problem = "has WAL that " + target.name + " lacks";
        if (!target.is_authority() || (relation == WalRelation::is_behind && !is_primary))
            return;
        if (std::exchange(self_.halt, Halt::diverged) != Halt::diverged)
            return; // the next turn asks the source for its primary, which alone can rewind this server
        const Position fork = fork_of(self_.position, target.answer.wal.history);
        is_automatic =
            theirs > self_.position.timeline && raw(self_.position.lsn) - raw(fork.lsn) <= automatic_loss_max;
    }
    if (!target.is_authority())
        return;
    const RejoinJournal last = read_rejoin_journal(state_directory());
    self_.problem +=
        is_automatic ? ": it will be rewound or re-cloned" : ": run \"pg_hactl follow\" there to replace its data";
    if (last.phase == RejoinPhase::given_up)
        self_.problem += "; the last attempt has failed: " + last.text;
    if (may_replace_data_ ||
        (is_automatic && has_turn_to_rejoin(now) && rejoin_pause(false, Term::none) == Duration{0}))
        rejoin(target, source, relation);
}

void FollowerNode::open_gate(const Target &target) {
    self_.upstream_is_primary = target.follower == nullptr && target.is_authority();
    if (shared->gate.is_open())
        return;
    Upstream next = {};
    strlcpy(next.conninfo, with_server(target.login, target.server).c_str(), sizeof(next.conninfo));
    strlcpy(next.host, target.server.host.c_str(), sizeof(next.host));
    shared->gate.write_upstream(next);
    verification_done();
    shared->gate.open(WalGate::following_term);
    opened_ = runtime_.now();
    waker_.wake();
}

void FollowerNode::close_gate() {
    self_.upstream.clear();
    self_.is_streaming = self_.streams_from_source = self_.upstream_is_primary = false;
    if (!shared->gate.is_open())
        return;
    GateControl::close();
    pg_atomic_write_u32(&shared->stream_lacks_wal, 0);
    waker_.wake();
}

// ---- rewind, re-clone and restart ----

bool FollowerNode::has_turn_to_rejoin(Instant now) const {
    return std::ranges::none_of(others_ | std::views::values, [&](const Other &other) {
        if (!other.report.is_alive)
            return other.report.is_rejoining && now - rejoin_turn_timeout < other.heard;
        return other.report.is_rejoining || (other.report.halt == Halt::diverged && other.report.name < self_.name);
    });
}

// Only a primary can rewind a server. A copy comes from the follower that streams, if there is one.
void FollowerNode::rejoin(const Target &target, const std::optional<Target> &source, WalRelation relation) {
    const bool has_primary = source && source->is_authority();
    const bool needs_primary = relation == WalRelation::diverged || relation == WalRelation::is_behind;
    if (needs_primary && !has_primary && std::ranges::any_of(probes_ | std::views::values, &UpstreamProbe::is_waiting))
        return;
    const Target &from = needs_primary && has_primary ? *source : target;
    const WalExtent &wal = from.answer.wal;
    const Position own = self_.position;
    const Position fork = relation == WalRelation::contains ? own : fork_of(own, wal.history);
    const std::string clone = relation == WalRelation::contains
                                  ? target.name + " has removed WAL that this server needs"
                              : from.follower != nullptr ? "it has diverged, and no rewind is possible"
                                                         : "";
    RejoinJournal journal =
        new_rejoin_journal({NodeId::none, from.name, from.server, Term::none, wal.position().timeline, fork, own,
                            relation == WalRelation::shares_numbers},
                           clone);
    journal.follows = true;
    journal.by_operator = relation == WalRelation::contains;
    journal.conninfo = with_server(from.login, from.server);
    journal.candidates = {{target.name, with_server(target.login, target.server)}};
    write_rejoin_journal(state_directory(), journal);
    may_replace_data_ = false;
    self_.is_rejoining = true;
    report_due_ = long_ago;
    restart_reason_ = "it needs a rewind or a re-clone from " + from.name;
}

void FollowerNode::take_higher_limits() {
    RecoveryParameters needed{};
    const RecoveryParameters running = running_limits();
    if (!restart_reason_.empty() || shared->replay_needs_limits.read(&needed) == 0 || limits_restart_failed())
        return;
    std::ranges::transform(needed, running, needed.begin(), [](auto one, auto other) { return std::max(one, other); });
    if (needed == running)
        return;
    request_limits(needed);
    restart_reason_ = "it needs the source's limits (" + why_cannot_follow(running, needed) + ")";
}

} // namespace pg_ha
