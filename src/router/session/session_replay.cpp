// SPDX-License-Identifier: PostgreSQL
//
// An open transaction that has lost its backend, in a failover or on the split port, runs again on the main backend.
// The client's next request waits for that. A backend whose replay has not matched must never serve anything else.
#include "session.hpp"

namespace pg_ha::router {

namespace {

using routing::ReplayObstacle;

// Backends that a replay may lose. A crash of the backend alone counts twice, because the replay may be its cause.
constexpr int replay_losses_max = 3;

} // namespace

// The backend that had the transaction is gone.
void Session::prepare_replay() {
    if (!in_transaction() || replay_)
        return;
    if (!conversation_.can_resend() && !conversation_.can_continue_answer())
        transcript().give_up(ReplayObstacle::protocol);
    // A failed replay closes its backend, which would lose the session's locks and channels.
    if (!can_move() || has_ticket())
        transcript().give_up(ReplayObstacle::pinned);
    // A replay has its own copy of the state and of the request.
    transcript().add_to_total(conversation_.memory_bytes() - transcript().bytes());
    if (transcript().can_replay()) {
        replay_losses_ = 0;
        replay_ = std::make_unique<Replay>(transcript(), conversation_.state,
                                           conversation_.can_resend() ? "" : first_request().bytes);
    }
    count_unprotected();
}

void Session::note_lost_replay(bool has_crashed) {
    replay_losses_ += has_crashed ? 2 : 1;
    if (replay_losses_ > replay_losses_max)
        give_up_replay(ReplayObstacle::interrupted);
}

void Session::count_unprotected() {
    if (in_transaction() && conversation_.mobility.pin != routing::Pin::none)
        transcript().give_up(ReplayObstacle::pinned);
    if (const ReplayObstacle obstacle = transcript().take_new_obstacle();
        obstacle != ReplayObstacle::none && !transcript().is_of_standby())
        counters_.unprotected_transactions[routing::text_of(obstacle).code]++;
}

void Session::start_replay() {
    if (!main().is_ready() || replay_->is_running())
        return;
    const bool is_of_standby = transcript().is_of_standby();
    if (!main().guards_replays() && !is_of_standby)
        return give_up_replay(ReplayObstacle::other);
    // A further Attach would withdraw the plan.
    const routing::ReplayPlan plan = replay_->take_plan(transcript());
    if (plan.requests == 0 ||
        !attach_to(main(), {.needs_unnamed = transcript().needs_unnamed_statement(),
                            .pin = pin_of_router(),
                            .start_time = is_of_standby ? std::exchange(split_->block.start_time, 0) : 0,
                            .replay = plan}))
        replay_->start(transcript(), main().to_server);
}

// The transaction may have changed a parameter, so the client must not hear of the value from before it.
void Session::postpone_parameters() {
    for_each_message(std::exchange(main().announcements, {}), [this](const Piece &piece) {
        (piece.type == 'A' ? to_client : main().announcements) += piece.bytes;
    });
}

void Session::replayed_piece(const Piece &piece) {
    if (piece.type == 'S' && piece.whole())
        main().announcements += piece.bytes;
    if (piece.type == routing::message_type && piece.whole() && piece.body().starts_with(routing::CustomSetting::kind))
        conversation_.state.take_report(piece.body());
    switch (replay_->take_answer(transcript(), piece, main().to_server)) {
    case Replay::Progress::continues:
        return;
    case Replay::Progress::matches:
        return finish_replay();
    case Replay::Progress::needs_keys:
        return close_main();
    case Replay::Progress::fails:
        return give_up_replay(replay_->obstacle());
    }
}

void Session::finish_replay() {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    counters_.replays[replay->keeps_keys() ? "kept_keys" : "succeeded"]++;
    main().note_answered(conversation_.state);
    take_announcements();
    if (transcript().is_of_standby())
        transcript().clear();
    if (replay->continues_answer()) {
        forwards_ = has_message_start_ = true;
        conversation_.resend_later_requests(main().to_server);
    }
}

// The next backend fails the transaction. On the split port, its retry goes straight to the primary.
void Session::give_up_replay(ReplayObstacle obstacle) {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    if (replay)
        counters_.replays[routing::text_of(obstacle).code]++;
    if (transcript().is_of_standby()) {
        split_->was_given_up = true;
        remember_as_declined();
    }
    transcript().give_up(obstacle);
    transcript().take_new_obstacle();
    close_main();
    if (replay && replay->continues_answer() && !(attempts_.cancelled && conversation_.can_fail()))
        repeat_or_fail();
}

// Replays take their locks in another order than the originals. The holder of a lock may thus be waiting for this
// client inside the application, where PostgreSQL finds no deadlock.
void Session::time_out_replay() {
    if (waits_for_own_replay())
        give_up_replay(ReplayObstacle::interrupted);
    advance();
}

// A waiting request could take the locks that another session's transaction had, and change what it has seen.
bool Session::yield_to_replays() {
    yield_ = yield_ != Yield::no && counters_.replay_totals.unfinished > 0 ? Yield::waits : Yield::no;
    return waits_for_replays();
}

void Session::check_replays(bool has_timed_out) {
    if (waits_for_replays())
        yield_ = has_timed_out ? Yield::no : Yield::will;
    advance();
}

} // namespace pg_ha::router
