// SPDX-License-Identifier: PostgreSQL
#include "requests.hpp"

#include "router/pool/statements.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

// What usually follows a Parse or a Bind.
constexpr std::size_t usual_rest_bytes = 96;

std::size_t size_of(const StatementChange &change) {
    return sizeof(change) + change.name.size() + change.parse_message.size();
}

} // namespace

void Requests::note_change(const Piece &piece) {
    std::string_view body = piece.body();
    StatementChange change;
    if (piece.type == 'C') {
        change.concerns_statement = body.starts_with('S');
        body.remove_prefix(std::min<std::size_t>(1, body.size()));
    }
    change.parse_number = piece.type == 'P' ? queue_.back().replies_due : 0;
    change.name = take_string(body);
    std::size_t &total = total_of(change);
    if (piece.type == 'P' && piece.whole() && total < Statements::bytes_max)
        change.parse_message = piece.bytes;
    total += size_of(change);
    queue_.back().changes.push_back(std::move(change));
    if (total > 2 * Statements::bytes_max)
        lose_track();
}

void Requests::begin_message(const Piece &piece) {
    const char type = piece.type;
    if ((type == 'c' || type == 'f') && !std::exchange(copying_in_, false) && !queue_.empty())
        queue_.back().copy_ended = true;
    if (type == 'c' || type == 'f' || type == 'd' || type == 'H')
        return; // the server does not answer them, and ignores COPY data after an error
    if (copying_in_) {
        if (type != 'S')
            return lose_track();
        queue_.back().syncs_in_copy++;
        return;
    }
    if (queue_.empty() || queue_.back().closed)
        queue_.emplace_back();
    Request &request = queue_.back();
    if (request.is_skipped)
        return type != 'S' && request.syncs_in_copy > 0 ? lose_track() : void();
    request.is_query = type == 'Q';
    request.simple = type == 'Q' || type == 'F';
    if (request.simple || type == 'S')
        return;
    request.replies_due++;
    request.runs = request.runs || type == 'B' || type == 'E';
    if (type == 'P' || type == 'C')
        note_change(piece);
}

void Requests::add(const Piece &piece, bool was_sent) {
    if (tracked_ && piece.first)
        begin_message(piece);
    if (queue_.empty())
        return;
    Request &request = queue_.back();
    if (was_sent && kept_bytes_ + piece.bytes.size() > kept_bytes_max) {
        discard_bytes(request);
        request.kept = false;
    }
    if (request.kept) {
        if (request.bytes.empty() && !request.simple)
            request.bytes.reserve(piece.bytes.size() + usual_rest_bytes);
        request.bytes += piece.bytes;
        kept_bytes_ += piece.bytes.size();
    }
    if (piece.last && !copying_in_ &&
        (piece.type == 'S' || (request.simple && (piece.type == 'Q' || piece.type == 'F'))))
        request.closed = true;
}

void Requests::discard_bytes(Request &request) {
    kept_bytes_ -= request.bytes.size();
    request.bytes = std::string();
}

void Requests::release_request(Request &request) {
    discard_bytes(request);
    for (const StatementChange &change : request.changes)
        total_of(change) -= size_of(change);
}

void Requests::answered() {
    if (queue_.empty() || !(queue_.front().closed || (queue_.front().is_skipped && spare_readies_ > 0)))
        return lose_track();
    spare_readies_ -= queue_.front().closed ? 0 : 1;
    drop_first();
}

void Requests::drop_first() {
    release_request(queue_.front());
    queue_.pop_front();
}

bool Requests::take_spare_ready() {
    const bool is_spare =
        spare_readies_ > 0 && (queue_.empty() || queue_.front().simple || queue_.front().replies_due > 0);
    spare_readies_ -= is_spare ? 1 : 0;
    return is_spare;
}

// During COPY FROM STDIN the server ignores a Sync, including the one that followed the Execute.
void Requests::copy_in_started() {
    if (queue_.size() != 1 || (queue_.front().copy_ended && !queue_.front().simple))
        return lose_track();
    Request &request = queue_.front();
    copying_in_ = !std::exchange(request.copy_ended, false);
    discard_bytes(request);
    request.kept = false;
    if (!request.simple)
        request.syncs_in_copy = std::exchange(request.closed, false) ? 1 : 0;
}

void Requests::failed(std::uint32_t replies) {
    copying_in_ = false;
    if (queue_.empty())
        return;
    const Request &request = queue_.front();
    const bool skips = replies < request.replies_due;
    // Whether the server runs the messages after the COPY depends on a Sync that it may have read.
    if (request.syncs_in_copy > 0 && skips && (request.simple || replies + 1 < request.replies_due))
        return lose_track();
    spare_readies_ = request.syncs_in_copy;
    if (skips)
        skip_to_sync();
}

// After an error in the extended protocol, a Query ends no request.
void Requests::skip_to_sync() {
    while (queue_.front().simple) {
        Request &request = queue_.front();
        request.simple = request.is_query = request.closed = false;
        if (queue_.size() == 1)
            break;
        release_request(request);
        queue_.pop_front();
        discard_bytes(queue_.front());
        queue_.front().kept = false;
    }
    queue_.front().is_skipped = true;
}

std::optional<StatementChange> Requests::confirm_change() {
    if (queue_.empty() || queue_.front().changes.empty())
        return std::nullopt;
    StatementChange change = std::move(queue_.front().changes.front());
    queue_.front().changes.pop_front();
    total_of(change) -= size_of(change);
    return change;
}

void Requests::forget_answered_start() {
    discard_bytes(queue_.front());
    queue_.front().replies_due = 0;
    queue_.front().kept = true;
}

void Requests::lose_track() {
    queue_.clear();
    kept_bytes_ = 0;
    change_bytes_ = {};
    copying_in_ = tracked_ = false;
}

bool Requests::all_are_kept() const { return std::ranges::all_of(queue_, &Request::kept); }

} // namespace pg_ha::router
