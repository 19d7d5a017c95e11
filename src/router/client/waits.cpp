// SPDX-License-Identifier: PostgreSQL
#include "waits.hpp"

namespace pg_ha::router {

namespace {

// Probes are a millisecond apart. After this many, the router's sessions avoid the standby.
constexpr int probes_of_standby_max = 100;

// No timeout is shorter.
constexpr std::chrono::seconds deadline_interval{1};

// A driver that prepares a statement in order to run it sends the rest of its request sooner.
constexpr std::chrono::milliseconds sync_timeout{100};

// A client that sends one statement after another has sent the next by then.
constexpr std::chrono::milliseconds request_timeout{50};

constexpr std::chrono::milliseconds reservation_interval{50};

// The more it costs a request to go elsewhere, the longer it waits.
int probes_allowed_for(const SessionCore &core, const Split *split) {
    if (split != nullptr && split->transaction_needs_reader())
        return 1000;
    return core.options().read_only || core.in_transaction() ? probes_of_standby_max : 10;
}

} // namespace

// ---- reads ----

void Waits::serve_reads() {
    Split *split = session_.split();
    if (split != nullptr)
        find_position(*split);
    if (probed_main_ != core_.main_place() || (split != nullptr && split->reader_is_answering()))
        probes_of_standby_ = probes_of_request_ = 0;
    probed_main_ = core_.main_place();
    wait_for_wal();
}

// A session reads only while it has a backend on the primary, where an administrator can find and end it.
void Waits::find_position(Split &split) {
    const bool is_in_cluster = core_.identity().cluster() == cluster_.topology().cluster();
    if (const std::optional<routing::Position> position = split.take_primary_position(); position && is_in_cluster)
        cluster_.position_rounds().answer(asked_round_, *position);
    const bool asks = cluster_.options().split_asks_primary;
    const bool can_read = core_.is_served_by(core_.main_place()) || !(asks || cluster_.topology().primary());
    const std::uint64_t read = can_read ? split.read_without_position() : 0;
    if (waiting_read_ == read)
        return;
    waiting_read_ = read;
    waiter_.reset();
    if (read == 0)
        return;
    // A position means nothing in another cluster, so no standby may answer.
    if (!is_in_cluster)
        return session_.server_lost(core_.second_place(), Loss::closed);
    if (!asks)
        return session_.give_position(cluster_.newest_commit());
    const auto ask = [this, &split](std::uint64_t round) {
        if (!split.ask_primary_position())
            return false;
        asked_round_ = round;
        borrower_.link(core_.main_place())->flush();
        return true;
    };
    const auto give = [this](const routing::Position &position) {
        events_.handle([&] { session_.give_position(position); });
    };
    waiter_ = std::make_shared<PositionRounds::Waiter>(PositionRounds::Waiter{ask, give});
    cluster_.position_rounds().wait(waiter_);
}

void Waits::wait_for_wal() {
    const std::optional<Place> place = session_.waits_for_wal();
    if (!place) {
        probes_of_request_ = 0;
        probes_of_standby_ = core_.options().read_only ? 0 : probes_of_standby_;
        return probe_timer_.stop();
    }
    if (probe_timer_.is_running())
        return;
    if (++probes_of_standby_ % probes_of_standby_max == 0)
        cluster_.avoid(borrower_.server(*place));
    if (++probes_of_request_ % probes_allowed_for(core_, session_.split()) == 0)
        session_.stop_waiting_for_wal();
    session_.probe_wal();
    events_.start(probe_timer_, std::chrono::milliseconds(1), [] {});
}

// ---- timeouts ----

void Waits::update_timers() {
    wait_for_replays();
    watch_reservation();
    update_deadline();
    update_idle_timer();
    if (!borrower_.is_pooled() || !session_.has_unfinished_request() ||
        is_injected(InjectedBug::unfinished_request_kept))
        sync_timer_.stop();
    else if (!sync_timer_.is_running())
        events_.start(sync_timer_, sync_timeout, [this] { session_.end_unfinished_request(); });
}

void Waits::wait_for_replays() {
    constexpr int polls_max = 50;
    if (!session_.recovery().awaits_request())
        request_timer_.stop();
    else if (!request_timer_.is_running())
        events_.start(request_timer_, request_timeout, [this] { session_.settle_transaction(); });
    if (!session_.waits_for_own_replay())
        replay_deadline_.stop();
    else if (!replay_deadline_.is_running())
        events_.start(replay_deadline_, cluster_.options().wait_timeout, [this] { session_.time_out_replay(); });
    if (!session_.replayer().waits_for_others() || replay_timer_.is_running())
        return;
    events_.start(replay_timer_, std::chrono::milliseconds(5), [this] {
        session_.check_replays(++replay_polls_ >= polls_max);
        replay_polls_ = session_.replayer().waits_for_others() ? replay_polls_ : 0;
    });
}

// The session must end before the next primary releases its locks.
void Waits::watch_reservation() {
    const std::chrono::milliseconds timeout(session_.recovery().reclaim_timeout_ms());
    if (timeout.count() == 0 || core_.has_ended())
        return reserved_since_.reset();
    const Topology &topology = cluster_.topology();
    if (!reserved_since_) {
        left_primary_ = topology.primary().get();
        left_term_ = left_primary_ != nullptr ? left_primary_->term : 0;
    }
    if (!reserved_since_ || !topology.may_have_new_primary(left_primary_, left_term_))
        reserved_since_ = pooling_.now();
    if (reservation_timer_.is_running())
        return;
    events_.start(reservation_timer_, reservation_interval, [this, timeout] {
        if (reserved_since_ && pooling_.now() + reservation_interval >= *reserved_since_ + timeout)
            session_.time_out({"08006", "terminating connection because its locks could not be restored in time", "",
                               "Reconnect. If the router was only slow, raise pg_ha.reclaim_timeout."},
                              "resume_failed");
    });
}

// Holding each further request would only fill the queues of the applications.
bool Waits::is_outage_too_long() const {
    const std::optional<Instant> since = cluster_.outage_since(core_.options().read_only);
    return since && pooling_.now() - *since >= cluster_.options().wait_timeout;
}

void Waits::update_deadline() {
    const bool seeks_backend_for_replay = core_.is(State::replaying) && !session_.replayer().is_running();
    if (session_.is_waiting()) {
        if (deadline_.is_running())
            return;
        waiting_since_ = pooling_.now();
        queue_time_before_ = borrower_.time_in_queue();
        events_.start(deadline_, deadline_interval * (is_outage_too_long() ? 0 : 1), [this] { time_out(); });
    } else if (deadline_.is_running() || (borrower_.has_refusals() && !seeks_backend_for_replay)) {
        deadline_.stop();
        borrower_.end_search();
    }
}

// The time in a pool's queue counts toward --queue-timeout, and all other waiting toward --wait-timeout.
void Waits::time_out() {
    // Requests whose clients have timed out would prolong an overload. One that was followed by a Terminate message may
    // be meant to run, so it only returns to the end of the queue.
    if (borrower_.queued_since() && core_.client_end() == ClientEnd::gave_up)
        return session_.end_now(std::nullopt);
    if (core_.client_end() == ClientEnd::left)
        borrower_.leave_queue();
    const Options &options = cluster_.options();
    const Instant now = pooling_.now();
    const std::optional<Error> &refusal = core_.last_refusal();
    const bool is_paused = borrower_.is_pooled() && pooling_.is_paused(borrower_.pool_name().database);
    const Instant::duration in_queue = borrower_.time_in_queue() + (now - borrower_.queued_since().value_or(now));
    // These wait for the pool outside its queue: a login at a connection limit, and a paused client without a server.
    if (is_paused || (borrower_.is_pooled() && !core_.has_logged_in() && refusal && refusal->sqlstate == "53300"))
        queue_time_before_ = in_queue - (now - waiting_since_);
    const Instant::duration queued = in_queue - queue_time_before_;
    const bool queue_is_over = borrower_.is_pooled() && queued >= options.pools.queue_timeout;
    const bool wait_is_over =
        now - waiting_since_ - queued >= options.wait_timeout || (is_outage_too_long() && !is_paused);
    if (cluster_.topology().has_planned_outage(now) || (!queue_is_over && !wait_is_over))
        return events_.start(deadline_, deadline_interval, [this] { time_out(); });
    const std::string last_failure = refusal ? refusal->message : borrower_.dial_failure();
    if (queue_is_over)
        return session_.time_out(
            {"53300",
             "pg_ha_router had no free backend within " + std::to_string(options.pools.queue_timeout.count()) + " s",
             is_paused              ? "The pool is paused."
             : last_failure.empty() ? ""
                                    : "The last attempt to start one failed: " + last_failure + ".",
             "Look for long transactions in ha_pooled_backends, or raise --pool-size or --queue-timeout."},
            "queue_timeout");
    session_.time_out(
        {"57P03",
         std::string("pg_ha_router has found no ") + (core_.options().read_only ? "server for reads" : "primary") +
             " within " + std::to_string(options.wait_timeout.count()) + " s",
         cluster_.describe_problems() + (last_failure.empty() ? "" : " The last attempt failed: " + last_failure + "."),
         "See the router's log, and run \"pg_hactl status\" on a member."});
}

// The timer is not restarted for each request, which would cost a system call.
void Waits::update_idle_timer() {
    const std::chrono::milliseconds limit(session_.idle_timeout_ms());
    if (limit.count() == 0)
        return idle_since_.reset();
    const Instant end = idle_since_.emplace(idle_since_.value_or(pooling_.now())) + limit;
    if (idle_timer_.is_running() && idle_timer_ends_ <= end)
        return;
    idle_timer_ends_ = end;
    events_.start(idle_timer_, end - pooling_.now(), [this] {
        if (idle_since_ && pooling_.now() - *idle_since_ >= std::chrono::milliseconds(session_.idle_timeout_ms()))
            session_.time_out_idle();
    });
}

} // namespace pg_ha::router
