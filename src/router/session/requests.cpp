// SPDX-License-Identifier: PostgreSQL
#include "requests.hpp"

#include "statements.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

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
    } else if (piece.whole() && change_bytes_ < Statements::bytes_max) {
        change.parse_message = piece.bytes;
    }
    change.name = take_string(body);
    change_bytes_ += size_of(change);
    queue_.back().changes.push_back(std::move(change));
    if (change_bytes_ > 2 * Statements::bytes_max)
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
        queue_.back().sync_was_ignored = true;
        return;
    }
    if (queue_.empty() || queue_.back().closed)
        queue_.emplace_back();
    Request &request = queue_.back();
    request.simple = type == 'Q' || type == 'F';
    if (request.simple || type == 'S')
        return;
    request.replies_due++;
    request.extended = request.extended || type != 'C';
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
        request.bytes += piece.bytes;
        kept_bytes_ += piece.bytes.size();
    }
    if (piece.last && !copying_in_ && (piece.type == 'S' || piece.type == 'Q' || piece.type == 'F'))
        request.closed = true;
}

void Requests::discard_bytes(Request &request) {
    kept_bytes_ -= request.bytes.size();
    request.bytes = std::string();
}

void Requests::answered() {
    if (queue_.empty() || !queue_.front().closed)
        return lose_track();
    discard_bytes(queue_.front());
    for (const StatementChange &change : queue_.front().changes)
        change_bytes_ -= size_of(change);
    queue_.pop_front();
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
        request.sync_was_ignored = std::exchange(request.closed, false);
}

// A COPY may fail before or after it has read a Sync, and a failed Execute makes the server skip a Query.
void Requests::failed() {
    copying_in_ = false;
    if (!queue_.empty() && (queue_.front().sync_was_ignored || (queue_.front().extended && queue_.front().simple)))
        lose_track();
}

std::optional<StatementChange> Requests::confirm_change() {
    if (queue_.empty() || queue_.front().changes.empty())
        return std::nullopt;
    StatementChange change = std::move(queue_.front().changes.front());
    queue_.front().changes.pop_front();
    change_bytes_ -= size_of(change);
    return change;
}

void Requests::forget_answered_start() {
    discard_bytes(queue_.front());
    queue_.front().replies_due = 0;
    queue_.front().kept = true;
}

void Requests::lose_track() {
    queue_.clear();
    kept_bytes_ = change_bytes_ = 0;
    copying_in_ = tracked_ = false;
}

bool Requests::all_are_kept() const { return std::ranges::all_of(queue_, &Request::kept); }

} // namespace pg_ha::router
