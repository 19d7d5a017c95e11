// SPDX-License-Identifier: PostgreSQL
#include "replay.hpp"

namespace pg_ha::router {

Replay::Replay(const Transcript &transcript, const SessionState &now, std::string unfinished)
    : state_before_(transcript.state_before(now)), unfinished_(std::move(unfinished)) {
    if (transcript.totals != nullptr && !transcript.is_of_standby())
        share_.add(transcript.totals->unfinished, 1);
}

routing::ReplayPlan Replay::take_plan(const Transcript &transcript) {
    if (std::exchange(attempt_.has_plan, true))
        return {};
    return {static_cast<std::uint32_t>(transcript.steps().size() + (continues_answer() ? 1 : 0)),
            keeps_keys_ ? transcript.keys() : std::string_view()};
}

void Replay::start(const Transcript &transcript, std::string &to_server) {
    attempt_.is_running = true;
    to_server += transcript.steps().front().request;
}

Replay::Progress Replay::take_answer(Transcript &transcript, const Piece &piece, std::string &to_server) {
    if (piece.type == routing::message_type && piece.whole()) {
        if (routing::NoReplay refusal; routing::decode_message(piece.body(), refusal)) {
            obstacle_ = refusal.obstacle;
            return Progress::fails;
        }
        if (routing::SealedKeys keys; routing::decode_message(piece.body(), keys))
            routing::encode(attempt_.new_keys, keys);
    }
    AnswerDigest &answer = attempt_.answer;
    answer.add(piece);
    const std::vector<Transcript::Step> &steps = transcript.steps();
    if (attempt_.step == steps.size())
        return take_unfinished_answer(transcript, piece);
    const Transcript::Step &step = steps[attempt_.step];
    if (answer.has_left(step.answer) || (step.is_compared && answer.answer_bytes() > step.answer.answer_bytes()))
        return differs(step.follows_keys);
    if (piece.type != 'Z')
        return Progress::continues;
    answer.finish();
    if (!piece.whole() || !piece.body().starts_with(step.status) || (step.is_compared && answer != step.answer))
        return differs(step.follows_keys);
    answer = {};
    if (++attempt_.step == steps.size() && !continues_answer())
        return finish(transcript);
    to_server += attempt_.step < steps.size() ? steps[attempt_.step].request : unfinished_;
    return Progress::continues;
}

Replay::Progress Replay::take_unfinished_answer(Transcript &transcript, const Piece &piece) {
    const AnswerDigest &received = transcript.unfinished_answer();
    const AnswerDigest &answer = attempt_.answer;
    if (answer.answer_bytes() < received.answer_bytes() && !answer.has_left(received) && piece.type != 'Z')
        return Progress::continues;
    return answer == received && piece.last ? finish(transcript) : differs(!transcript.keys().empty());
}

// Fresh keys come first, because a kept key is older than rows that were committed before the replay began.
Replay::Progress Replay::differs(bool follows_keys) {
    return follows_keys && !std::exchange(keeps_keys_, true) ? Progress::needs_keys : Progress::fails;
}

// The client may yet see the keys that the replay has generated. They replace the earlier ones.
Replay::Progress Replay::finish(Transcript &transcript) {
    transcript.replace_keys((keeps_keys_ ? transcript.keys() : "") + attempt_.new_keys);
    return Progress::matches;
}

} // namespace pg_ha::router
