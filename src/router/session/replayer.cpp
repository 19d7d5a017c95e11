// SPDX-License-Identifier: PostgreSQL
#include "replayer.hpp"

#include "request_shape.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

using routing::ReplayObstacle;

// Backends that a replay may lose. A crash of the backend alone counts twice, because the replay may be its cause.
constexpr int replay_losses_max = 3;

} // namespace

// ---- pg_ha.replay_transactions = finish ----

// In a pool, the session's own last commit may be later than all that the backend knows of.
void Replayer::note_last_locks() {
    if (!replay_ && core_.main().is_logged_in())
        locked_at_ = std::max(core_.main().search_from(), core_.conversation().position(), routing::is_before);
}

bool Replayer::only_finishes() const {
    return !core_.conversation().mobility().may_replay && !transcript_.is_of_standby();
}

bool Replayer::only_finishes_work() const {
    return !replay_ && only_finishes() && transcript_.can_replay() && transcript_.work() != Transcript::Work::none;
}

// Such a client does nothing else under its transaction's locks. A loader that got an error instead might reconnect and
// send only the rest. A replay is correct whatever the request is, so a wrong guess does no harm.
bool Replayer::is_client_finishing() const {
    const Conversation &conversation = core_.conversation();
    return std::ranges::any_of(conversation.requests().queue(), [&](const Request &request) {
        const RequestShape shape = shape_of(request, conversation.state().statements);
        return shape.last_begins_with("commit") || shape.last_begins_with("end") ||
               (transcript_.work() == Transcript::Work::inserts && shape.last_begins_with("insert"));
    });
}

// ---- the replay ----

void Replayer::prepare(bool can_move, std::int64_t start_time) {
    const Conversation &conversation = core_.conversation();
    if (!core_.in_transaction() || replay_)
        return;
    if (only_finishes() && (!conversation.can_resend() || (only_finishes_work() && !is_client_finishing())))
        return transcript_.clear();
    const bool checks_locks = only_finishes_work() && !core_.options().read_only;
    if (!conversation.can_resend() && !conversation.can_continue_answer())
        transcript_.give_up(ReplayObstacle::protocol);
    // A failed replay closes its backend, which would lose the session's locks and channels.
    if (!can_move)
        transcript_.give_up(ReplayObstacle::pinned);
    // A replay has its own copy of the state and of the request.
    transcript_.add_to_total(conversation.memory_bytes() - transcript_.bytes());
    if (transcript_.can_replay()) {
        replay_ = std::make_unique<Replay>();
        replay_->state_before = transcript_.state_before(conversation.state());
        replay_->unfinished = conversation.can_resend() ? "" : core_.first_request().bytes;
        replay_->start_time = start_time;
        replay_->locked_since = checks_locks ? locked_at_ : routing::Position();
        const bool has_locks = !transcript_.is_of_standby() && transcript_.work() != Transcript::Work::none;
        replay_->share.add(core_.counters().replay_totals.unfinished, has_locks ? 1 : 0);
        if (!core_.is(State::resolving))
            core_.enter(State::replaying);
    }
    count_unprotected();
}

Replayer::Failure Replayer::start() {
    Backend &backend = core_.main();
    if (!backend.is_ready() || is_running())
        return std::nullopt;
    if (replay_->locked_since.timeline != 0 && !backend.has(routing::finishes_transactions))
        return ReplayObstacle::other;
    // A further Attach would withdraw the plan.
    if (replay_->attempt.stage == Stage::unstarted) {
        replay_->attempt.stage = Stage::has_plan;
        const std::size_t requests = transcript_.steps().size() + (replay_->unfinished.empty() ? 0 : 1);
        const std::string_view keys = replay_->keeps_keys ? transcript_.keys() : std::string_view();
        if (core_.attach(backend, state(),
                         {.needs_unnamed = transcript_.needs_unnamed_statement(),
                          .pin = core_.pin_of_router(),
                          .start_time = std::exchange(replay_->start_time, 0),
                          .replay = {static_cast<std::uint32_t>(requests), keys},
                          .locked_since = replay_->locked_since}))
            return std::nullopt;
    }
    replay_->attempt.stage = Stage::running;
    backend.to_server += transcript_.steps().front().request;
    return std::nullopt;
}

Replayer::Failure Replayer::take_answer(const Piece &piece) {
    if (piece.type == 'S' && piece.whole())
        core_.main().announcements += piece.bytes;
    const std::string_view report = piece.type == routing::message_type && piece.whole() ? piece.body() : "";
    if (report.starts_with(routing::CustomSetting::kind))
        core_.conversation().take_report(report);
    if (routing::NoReplay refusal; routing::decode_message(report, refusal))
        return refusal.obstacle;
    if (routing::SealedKeys keys; routing::decode_message(report, keys))
        routing::encode(replay_->attempt.new_keys, keys);
    return compare(piece);
}

Replayer::Failure Replayer::compare(const Piece &piece) {
    Attempt &attempt = replay_->attempt;
    AnswerDigest &answer = attempt.answer;
    answer.add(piece);
    const std::vector<Transcript::Step> &steps = transcript_.steps();
    if (attempt.step == steps.size()) {
        const AnswerDigest &received = transcript_.unfinished_answer();
        if (answer.answer_bytes() < received.answer_bytes() && !answer.has_left(received) && piece.type != 'Z')
            return std::nullopt;
        return answer == received && piece.last ? finish() : differs(!transcript_.keys().empty());
    }
    const Transcript::Step &step = steps[attempt.step];
    if (answer.has_left(step.answer) || (step.is_compared && answer.answer_bytes() > step.answer.answer_bytes()))
        return differs(step.follows_keys);
    if (piece.type != 'Z')
        return std::nullopt;
    answer.finish();
    if (!piece.whole() || !piece.body().starts_with(step.status) || (step.is_compared && answer != step.answer))
        return differs(step.follows_keys);
    answer = {};
    attempt.step++;
    if (attempt.step == steps.size() && replay_->unfinished.empty())
        return finish();
    core_.main().to_server += attempt.step < steps.size() ? steps[attempt.step].request : replay_->unfinished;
    return std::nullopt;
}

// Fresh keys come first, because a kept key is older than rows that were committed before the replay began.
Replayer::Failure Replayer::differs(bool follows_keys) {
    if (!follows_keys || replay_->keeps_keys)
        return ReplayObstacle::different_answer;
    replay_->keeps_keys = true;
    replay_->attempt = {};
    core_.close_main();
    return std::nullopt;
}

Replayer::Failure Replayer::finish() {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    // The client may yet see the keys that the replay has generated. They replace the earlier ones.
    transcript_.replace_keys((replay->keeps_keys ? transcript_.keys() : "") + replay->attempt.new_keys);
    core_.counters().replays[replay->keeps_keys ? "kept_keys" : "succeeded"]++;
    core_.main().note_answered(core_.conversation().state());
    if (!replay->unfinished.empty()) {
        core_.enter(State::forwarding);
        core_.conversation().resend_later_requests(core_.main().to_server);
    } else {
        core_.enter(State::detached);
    }
    core_.take_announcements();
    if (transcript_.is_of_standby())
        transcript_.clear();
    return std::nullopt;
}

Replayer::Failure Replayer::note_lost_backend(bool has_crashed) {
    if (is_running())
        replay_->losses += has_crashed ? 2 : 1;
    replay_->attempt = {};
    return replay_->losses > replay_losses_max ? Failure(ReplayObstacle::interrupted) : std::nullopt;
}

bool Replayer::give_up(ReplayObstacle obstacle) {
    const std::unique_ptr<Replay> replay = std::move(replay_);
    transcript_.give_up(obstacle);
    transcript_.take_new_obstacle();
    if (!replay)
        return false;
    core_.counters().replays[routing::text_of(obstacle).code]++;
    core_.enter(State::detached);
    return !replay->unfinished.empty();
}

void Replayer::count_unprotected() {
    if (core_.in_transaction() && core_.conversation().mobility().pin != routing::Pin::none)
        transcript_.give_up(ReplayObstacle::pinned);
    if (const ReplayObstacle obstacle = transcript_.take_new_obstacle();
        obstacle != ReplayObstacle::none && !transcript_.is_of_standby() && !only_finishes())
        core_.counters().unprotected_transactions[routing::text_of(obstacle).code]++;
}

// ---- the replays of other sessions ----

bool Replayer::must_yield() {
    yield_ = yield_ != Yield::no && core_.counters().replay_totals.unfinished > 0 ? Yield::waits : Yield::no;
    return waits_for_others();
}

void Replayer::check_others(bool has_timed_out) {
    if (waits_for_others())
        yield_ = has_timed_out ? Yield::no : Yield::will;
}

} // namespace pg_ha::router
