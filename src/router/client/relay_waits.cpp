// SPDX-License-Identifier: PostgreSQL
//
// What a session waits for, and how long: the primary's position, WAL replay, a server, and its client.
#include "relay.hpp"

namespace pg_ha::router {

namespace {

// Probes are a millisecond apart. After this many, the router's sessions avoid the standby.
constexpr int probes_of_standby_max = 100;

// No timeout is shorter.
constexpr std::chrono::seconds deadline_interval{1};

// The more it costs a request to go elsewhere, the longer it waits.
int probes_allowed_for(const Session &session) {
    if (session.transaction_needs_reader())
        return 1000;
    return session.options().read_only || session.in_transaction() ? probes_of_standby_max : 10;
}

} // namespace

// A session reads only while it has a backend on the primary, where an administrator can find and end it.
void Relay::find_position() {
    if (const std::optional<routing::Position> position = session_.take_primary_position();
        position && is_in_current_cluster())
        cluster_.position_rounds().answer(asked_round_, *position);
    const bool has_primary = session_.is_served_by(session_.main_place());
    const bool asks = cluster_.dial_settings().options.split_asks_primary;
    const std::uint64_t read =
        has_primary || !(asks || cluster_.topology().primary()) ? session_.read_without_position() : 0;
    if (std::exchange(waiting_read_, read) == read)
        return;
    waiter_.reset();
    if (read == 0)
        return;
    // A position means nothing in another cluster, so no standby may answer.
    if (!is_in_current_cluster())
        return session_.server_lost(session_.second_place(), Loss::closed);
    if (!asks)
        return session_.give_position(cluster_.newest_commit());
    const auto ask = [this](std::uint64_t round) {
        if (!session_.ask_primary_position())
            return false;
        asked_round_ = round;
        send_to_servers();
        return true;
    };
    const auto give = [this](const routing::Position &position) {
        session_.give_position(position);
        advance();
    };
    waiter_ = std::make_shared<PositionRounds::Waiter>(PositionRounds::Waiter{ask, give});
    cluster_.position_rounds().wait(waiter_);
}

void Relay::wait_for_wal() {
    const std::optional<Place> place = session_.waits_for_wal();
    if (!place) {
        probes_of_request_ = 0;
        probes_of_standby_ = is_read_only() ? 0 : probes_of_standby_;
        return probe_timer_.stop();
    }
    if (probe_timer_.is_running())
        return;
    if (++probes_of_standby_ % probes_of_standby_max == 0)
        cluster_.avoid(links_[*place]->server());
    if (++probes_of_request_ % probes_allowed_for(session_) == 0)
        session_.stop_waiting_for_wal();
    session_.probe_wal();
    probe_timer_.start(std::chrono::milliseconds(1), [this] { advance(); });
}

void Relay::wait_for_replays() {
    constexpr int polls_max = 50;
    if (!session_.waits_for_own_replay()) {
        replay_deadline_.stop();
    } else if (!replay_deadline_.is_running()) {
        replay_deadline_.start(cluster_.dial_settings().options.wait_timeout, [this] {
            session_.time_out_replay();
            advance();
        });
    }
    if (!session_.waits_for_replays() || replay_timer_.is_running())
        return;
    replay_timer_.start(std::chrono::milliseconds(5), [this] {
        session_.check_replays(++replay_polls_ >= polls_max);
        replay_polls_ = session_.waits_for_replays() ? replay_polls_ : 0;
        advance();
    });
}

void Relay::update_deadline() {
    if (session_.is_waiting()) {
        if (deadline_.is_running())
            return;
        waiting_since_ = now();
        if (pool_)
            pool_->queued_for = {};
        deadline_.start(deadline_interval, [this] { time_out(); });
    } else if (deadline_.is_running() || (!refused_.empty() && !session_.awaits_replay())) {
        deadline_.stop();
        pause_.stop();
        refused_.clear();
        dial_failure_.clear();
        pauses_ = 0;
    }
}

// The timer is not restarted for each request, which would cost a system call.
void Relay::update_idle_timer() {
    const std::chrono::milliseconds limit(session_.idle_timeout_ms());
    if (limit.count() == 0)
        return idle_since_.reset();
    const Clock::time_point end = idle_since_.emplace(idle_since_.value_or(now())) + limit;
    if (idle_timer_.is_running() && idle_timer_ends_ <= end)
        return;
    idle_timer_ends_ = end;
    idle_timer_.start(end - now(), [this] {
        if (idle_since_ && now() - *idle_since_ >= std::chrono::milliseconds(session_.idle_timeout_ms()))
            session_.time_out_idle();
        advance();
    });
}

// The time in a pool's queue counts toward --queue-timeout, and all other waiting toward --wait-timeout.
void Relay::time_out() {
    // Requests whose clients have timed out would prolong an overload.
    if (queued_since() && pool_->client_gave_up)
        return leave();
    const Options &options = cluster_.dial_settings().options;
    const std::optional<Error> &refusal = session_.last_refusal();
    // These wait for the pool outside its queue: a login at a connection limit, and a paused client without a server.
    if (pool_ && (pool_->pooling.is_paused(pool_->name.database) ||
                  (!session_.is_logged_in() && refusal && refusal->sqlstate == "53300")))
        pool_->queued_for = queued_since().value_or(now()) - waiting_since_;
    const Clock::duration queued =
        pool_ ? pool_->queued_for + (now() - queued_since().value_or(now())) : Clock::duration();
    const bool queue_is_over = queued >= options.pools.queue_timeout;
    if (cluster_.topology().has_planned_outage(now()) ||
        (!queue_is_over && now() - waiting_since_ - queued < options.wait_timeout))
        return deadline_.start(deadline_interval, [this] { time_out(); });
    const std::string last_failure = refusal ? refusal->message : dial_failure_;
    if (queue_is_over) {
        session_.time_out(
            {"53300",
             "pg_ha_router had no free backend within " + std::to_string(options.pools.queue_timeout.count()) + " s",
             pool_->pooling.is_paused(pool_->name.database) ? "The pool is paused."
             : last_failure.empty()                         ? ""
                                    : "The last attempt to start one failed: " + last_failure + ".",
             "Look for long transactions in ha_pooled_backends, or raise --pool-size or --queue-timeout."},
            "queue_timeout");
        return advance();
    }
    session_.time_out(
        {"57P03",
         std::string("pg_ha_router has found no ") + (is_read_only() ? "server for reads" : "primary") + " within " +
             std::to_string(options.wait_timeout.count()) + " s",
         cluster_.describe_problems() + (last_failure.empty() ? "" : " The last attempt failed: " + last_failure + "."),
         "See the router's log, and run \"pg_hactl status\" on a member."});
    advance();
}

} // namespace pg_ha::router
