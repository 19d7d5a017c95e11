// SPDX-License-Identifier: PostgreSQL
#include "replayer.hpp"

namespace pg_ha::router {

namespace {

using routing::ReplayObstacle;

// Backends that a replay may lose. A crash of the backend alone counts twice, because the replay may be its cause.
constexpr int replay_losses_max = 3;

} // namespace

void Replayer::prepare(bool can_move, std::int64_t start_time) {
    const Conversation &conversation = core_.conversation;
    if (!core_.in_transaction() || replay_)
        return;
    if (!conversation.can_resend() && !conversation.can_continue_answer())
        transcript_.give_up(ReplayObstacle::protocol);
    // A failed replay closes its backend, which would lose the session's locks and channels.
    if (!can_move)
        transcript_.give_up(ReplayObstacle::pinned);
    // A replay has its own copy of the state and of the request.
    transcript_.add_to_total(conversation.memory_bytes() - transcript_.bytes());
    if (transcript_.can_replay()) {
        losses_ = 0;
        start_time_ = start_time;
        replay_ = std::make_unique<Replay>(transcript_, conversation.state,
                                           conversation.can_resend() ? "" : core_.first_request().bytes);
        if (!core_.is(State::resolving))
            core_.enter(State::replaying);
    }
    count_unprotected();
}

Replayer::Failure Replayer::start() {
    Backend &backend = core_.main();
    if (!backend.is_ready() || replay_->is_running())
        return std::nullopt;
    if (!backend.has(routing::replays) && !transcript_.is_of_standby())
        return ReplayObstacle::other;
    // A further Attach would withdraw the plan.
    const routing::ReplayPlan plan = replay_->take_plan(transcript_);
    if (plan.requests == 0 || !core_.attach(backend, state(),
                                            {.needs_unnamed = transcript_.needs_unnamed_statement(),
                                             .pin = core_.pin_of_router(),
                                             .start_time = std::exchange(start_time_, 0),
                                             .replay = plan}))
        replay_->start(transcript_, backend.to_server);
    return std::nullopt;
}

Replayer::Failure Replayer::take_answer(const Piece &piece) {
    if (piece.type == 'S' && piece.whole())
        core_.main().announcements += piece.bytes;
    if (piece.type == routing::message_type && piece.whole() && piece.body().starts_with(routing::CustomSetting::kind))
        core_.conversation.state.take_report(piece.body());
    switch (replay_->take_answer(transcript_, piece, core_.main().to_server)) {
    case Replay::Progress::continues:
        break;
    case Replay::Progress::matches:
        finish();
        break;
    case Replay::Progress::needs_keys:
        core_.close_main();
        stop();
        break;
    case Replay::Progress::fails:
        return replay_->obstacle();
    }
    return std::nullopt;
}

void Replayer::finish() {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    core_.counters.replays[replay->keeps_keys() ? "kept_keys" : "succeeded"]++;
    core_.main().note_answered(core_.conversation.state);
    if (replay->continues_answer()) {
        core_.enter(State::forwarding);
        core_.conversation.resend_later_requests(core_.main().to_server);
    } else {
        core_.detach();
    }
    core_.take_announcements();
    if (transcript_.is_of_standby())
        transcript_.clear();
}

void Replayer::stop() {
    if (replay_)
        replay_->stop();
}

Replayer::Failure Replayer::count_lost_backend(bool has_crashed) {
    losses_ += has_crashed ? 2 : 1;
    return losses_ > replay_losses_max ? Failure(ReplayObstacle::interrupted) : std::nullopt;
}

bool Replayer::give_up(ReplayObstacle obstacle) {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    transcript_.give_up(obstacle);
    transcript_.take_new_obstacle();
    if (!replay)
        return false;
    core_.counters.replays[routing::text_of(obstacle).code]++;
    core_.detach();
    return replay->continues_answer();
}

void Replayer::count_unprotected() {
    if (core_.in_transaction() && core_.conversation.mobility.pin != routing::Pin::none)
        transcript_.give_up(ReplayObstacle::pinned);
    if (const ReplayObstacle obstacle = transcript_.take_new_obstacle();
        obstacle != ReplayObstacle::none && !transcript_.is_of_standby())
        core_.counters.unprotected_transactions[routing::text_of(obstacle).code]++;
}

// ---- the replays of other sessions ----

bool Replayer::must_yield() {
    yield_ = yield_ != Yield::no && core_.counters.replay_totals.unfinished > 0 ? Yield::waits : Yield::no;
    return waits_for_others();
}

void Replayer::check_others(bool has_timed_out) {
    if (waits_for_others())
        yield_ = has_timed_out ? Yield::no : Yield::will;
}

} // namespace pg_ha::router
