// SPDX-License-Identifier: PostgreSQL
#include "transcript.hpp"

#include "request_shape.hpp"

namespace pg_ha::router {

namespace {

// A first statement with a longer answer is no BEGIN, so it is not worth a hash.
constexpr std::size_t first_answer_bytes_max = 4096;

Transcript::Work work_of(const Piece &piece) {
    using Work = Transcript::Work;
    if (piece.type != 'C')
        return piece.type == 'D' || piece.type == 'E' || piece.type == 'V' ? Work::any : Work::none;
    std::string_view body = piece.body();
    const std::string_view tag = take_string(body);
    if (tag == "BEGIN" || tag == "START TRANSACTION" || tag == "SET" || tag == "SAVEPOINT")
        return Work::none;
    return tag.starts_with("INSERT ") ? Work::inserts : Work::any;
}

} // namespace

void Transcript::begin(const Request &request, const SessionState &state, bool on_standby) {
    clear();
    on_standby_ = on_standby;
    record_ = std::make_unique<Record>();
    record_->custom_settings_bytes = state.custom_settings.size();
    record_->needs_unnamed = !replaces_unnamed_statement(request);
    record_->compares = !on_standby;
}

void Transcript::clear() {
    record_.reset();
    obstacle_ = Obstacle::none;
    on_standby_ = false;
}

void Transcript::give_up(Obstacle obstacle) {
    if (!std::exchange(record_, nullptr))
        return;
    obstacle_ = obstacle;
    is_obstacle_new_ = true;
}

bool Transcript::grow(std::size_t bytes) {
    record_->bytes += bytes;
    if (record_->bytes > bytes_max)
        give_up(Obstacle::too_large);
    add_to_total(bytes);
    return is_recording();
}

void Transcript::add_to_total(std::size_t bytes) {
    if (record_ && record_->share.add(totals_.bytes, bytes) > totals_.bytes_max)
        give_up(Obstacle::out_of_memory);
}

void Transcript::take_answer(const Piece &piece, const Request &request) {
    if (!record_)
        return;
    if (piece.type == 'D' || piece.type == 'd') {
        if (piece.bytes.size() > record_->row_bytes_left)
            return give_up(Obstacle::too_large);
        record_->row_bytes_left -= piece.bytes.size();
    }
    Step &current = record_->current;
    current.work = std::max(current.work, work_of(piece));
    const bool begins_copy = piece.type == 'G' && !current.answer.has_copy();
    current.answer.add(piece);
    record_->has_tag = record_->has_tag || piece.type == 'C';
    if (!record_->has_tag && current.answer.answer_bytes() > first_answer_bytes_max)
        give_up(Obstacle::protocol);
    else if (piece.type == routing::message_type && piece.whole())
        take_report(piece.body());
    else if (piece.type == 's') // a suspended portal continues where the client has stopped reading
        require_same_results();
    else if (begins_copy && grow(request.kept ? request.bytes.size() : bytes_max + 1))
        current.request = request.bytes;
}

void Transcript::take_report(std::string_view body) {
    if (routing::NoReplay refusal; routing::decode_message(body, refusal))
        give_up(refusal.obstacle);
    else if (routing::SealedKeys keys; routing::decode_message(body, keys))
        routing::encode(record_->current_keys, keys);
}

// After an error, the server skips the rest of a COPY, and a Query that follows messages of the extended protocol.
void Transcript::note_error(std::string_view sqlstate, const Request &request) {
    if (!record_)
        return;
    if (is_transient(sqlstate))
        give_up(Obstacle::transient_error);
    else if (on_standby_ || record_->current.answer.has_copy() || (request.simple && request.replies_due > 0))
        give_up(Obstacle::protocol);
}

void Transcript::discard_answer() {
    if (!record_)
        return;
    record_->current = {};
    record_->current_keys.clear();
}

void Transcript::take_from_client(const Piece &piece) {
    if (record_ && record_->current.answer.has_copy() && grow(piece.bytes.size()))
        record_->current.request += piece.bytes;
}

void Transcript::end_step(const Request &request, char status) {
    if (!record_)
        return;
    Step step = std::exchange(record_->current, {});
    if (!request.kept && !step.answer.has_copy())
        return give_up(Obstacle::too_large);
    step.request += request.bytes;
    if (!request.closed) // it has only prepared statements, so a Sync changes nothing
        put_message(step.request, 'S', "");
    step.answer.finish();
    if (!grow(sizeof(Step) + request.bytes.size() + step.answer.memory_bytes() + record_->current_keys.size()))
        return;
    record_->keys += std::exchange(record_->current_keys, {});
    step.status = status;
    step.is_compared = record_->compares;
    step.follows_keys = !record_->keys.empty();
    step.work = can_replay() ? std::max(step.work, work()) : step.work;
    record_->steps.push_back(std::move(step));
}

void Transcript::before_change(const Statements &statements, std::string_view name) {
    name = name.substr(0, Statements::name_bytes_max);
    if (!record_ || (name.empty() && !record_->needs_unnamed) || record_->former_statements.contains(name))
        return;
    const Statement *former = statements.find(name);
    // The replay would not find a statement that the router could not keep.
    if (former == nullptr && statements.named().contains(name))
        return give_up(Obstacle::too_large);
    if (grow(sizeof(Statement) + (former != nullptr ? former->message().size() + former->description().size() : 0)))
        record_->former_statements.emplace(name, former != nullptr ? std::optional(*former) : std::nullopt);
}

void Transcript::require_same_results() {
    if (record_)
        record_->compares = true;
}

// A backend reports settings and sequence values only at the end of a transaction.
SessionState Transcript::state_before(SessionState now) const {
    now.custom_settings.resize(record_->custom_settings_bytes);
    for (const auto &[name, former] : record_->former_statements)
        now.statements.remove(name);
    for (const auto &[name, former] : record_->former_statements)
        if (former)
            now.statements.add(name, *former);
    return now;
}

void Transcript::replace_keys(std::string keys) {
    if (grow(keys.size() - std::min(keys.size(), record_->keys.size())))
        record_->keys = std::move(keys);
}

} // namespace pg_ha::router
