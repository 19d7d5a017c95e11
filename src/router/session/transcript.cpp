// SPDX-License-Identifier: PostgreSQL
#include "transcript.hpp"

#include "request_shape.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

constexpr std::uint64_t fnv_prime = 0x100000001b3;

} // namespace

// The primary gets the named statements before the replay, as they are by then. So the replay must not prepare them,
// and is impossible once one has been closed. The unnamed statement starts as it was before the transaction.
void Transcript::begin_request(const Request &request, const Statements &statements) {
    request_.clear();
    answer_hash_ = 0;
    if (steps_.empty() && !replaces_unnamed_statement(request)) {
        put_message(request_, 'C', "S" + zero_terminated(""));
        request_ += statements.unnamed().typed_message();
    }
    std::string_view bytes = request.bytes;
    for (Framer frames; const std::optional<Piece> piece = frames.next(bytes);) {
        if (!piece->whole() || piece->type != 'P' || piece->body().starts_with('\0'))
            request_ += piece->bytes;
    }
    for (const StatementChange &change : request.changes)
        incomplete_ =
            incomplete_ || (change.concerns_statement && !change.name.empty() && change.parse_message.empty());
}

void Transcript::hash_answer(const Piece &piece) {
    if (std::string_view("TDCs").find(piece.type) == std::string_view::npos)
        return;
    for (const char byte : piece.bytes)
        answer_hash_ = (answer_hash_ ^ static_cast<unsigned char>(byte)) * fnv_prime;
}

// A suspended portal goes on where the client has stopped reading.
void Transcript::take_answer(const Piece &piece) {
    hash_answer(piece);
    same_results_ = same_results_ || piece.type == 's';
    incomplete_ = incomplete_ || piece.type == 'E';
    if (piece.type != 'Z')
        return;
    if (!piece.whole() || piece.body() == "I")
        return clear();
    bytes_ += request_.size();
    incomplete_ = incomplete_ || bytes_ > bytes_max;
    if (!incomplete_)
        steps_.push_back({std::move(request_), same_results_ ? std::optional(answer_hash_) : std::nullopt});
}

void Transcript::start_replay(std::string &to_server) {
    replayed_ = answer_hash_ = 0;
    to_server += steps_.front().request;
}

Transcript::Replay Transcript::take_replayed(const Piece &piece, std::string &to_server) {
    hash_answer(piece);
    if (piece.type != 'Z')
        return Replay::goes_on;
    const std::uint64_t hash = std::exchange(answer_hash_, 0);
    if (!piece.whole() || piece.body() != "T" || steps_[replayed_].answer_hash.value_or(hash) != hash)
        return Replay::differs;
    if (++replayed_ == steps_.size())
        return Replay::matches;
    to_server += steps_[replayed_].request;
    return Replay::goes_on;
}

} // namespace pg_ha::router
