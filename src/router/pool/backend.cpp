// SPDX-License-Identifier: PostgreSQL
//
// A backend's login, and the messages from its server.
#include "backend.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

constexpr std::size_t login_messages_bytes_max = 65536;

bool announces_end(const Piece &piece) {
    const std::string_view sqlstate = piece.whole() ? error_field(piece.body(), 'C') : "";
    return sqlstate == "57P01" || sqlstate == "57P02";
}

} // namespace

Backend::Backend(std::string_view parameters, const routing::Request &request, Login login)
    : to_server(greeting(parameters, request, login.channel)), stage_(Stage::greeting), id_(login.channel.id),
      answer_key_(login.channel.answer_key), login_(std::make_unique<Login>(std::move(login))),
      is_reader_(request.splitting == routing::Splitting::standby), awaits_outcome_(request.resumes),
      is_pooled_(request.pooled), is_read_only_(request.read_only), applied_{request.cancel_key, login_->settings} {
    applied_.statements.stores = is_pooled_;
    login_->authentication->begin_attempt(login_->channel);
}

Backend::Event Backend::receive(const Piece &piece, std::string &to_client) {
    if (piece.type == 'N' && announces_end(piece)) {
        reports_.announced_end = true;
        return Event::none;
    }
    if (piece.type == 'S' && piece.whole() && is_pooled())
        replace_parameter(parameters_, piece);
    if (stage_ != Stage::logged_in)
        return login_piece(piece, to_client);
    if (piece.type == routing::message_type)
        return take_report(piece);
    if (piece.type == 'Z')
        note_ready(piece);
    has_parsed_ = has_parsed_ || piece.type == '1' || piece.type == 'E'; // a lookup that fails leaves a statement too
    return steps_.empty() ? Event::answer : step_piece(piece);
}

Backend::Event Backend::fail(Error error) {
    error_ = std::make_unique<Error>(std::move(error));
    return Event::failed;
}

// What a request has committed before it opened another transaction is reported only when that transaction ends.
bool Backend::reports_on_client_request() const {
    return steps_.empty() || steps_.front().kind == Step::Kind::discarded ||
           steps_.front().kind == Step::Kind::rollback;
}

Backend::Event Backend::take_report(const Piece &piece) {
    const std::string_view body = piece.whole() ? piece.body() : "";
    if (routing::LookupResult result; routing::decode_message(body, result)) {
        lookups_.take(result);
        has_parsed_ = true;
        return result.is_hit ? Event::plan_reused : Event::none;
    }
    if (routing::Reached reached; routing::decode_message(body, reached))
        reports_.reached = reached.position;
    else if (routing::Seen seen; routing::decode_message(body, seen))
        reports_.seen = seen;
    else if (is_unreadable_report(piece))
        reports_.has_unreadable = true;
    else if (routing::Mobility mobility; routing::decode_message(body, mobility))
        reports_.mobility = mobility;
    else if (routing::Started started; routing::decode_message(body, started))
        search_from_ = started.position;
    else if (routing::Admitted admitted; routing::decode_message(body, admitted))
        reports_.admitted = admitted;
    else if (routing::StatementsForgotten forgotten; routing::decode_message(body, forgotten))
        applied_.statements.note_forgotten(forgotten.cancel_key);
    else if (body.starts_with(routing::Outcome::kind) && std::exchange(awaits_outcome_, false))
        return Event::login_report;
    else if (body.starts_with(routing::ExternalEffects::kind))
        reports_.external_effects = true;
    else if (body.starts_with(routing::WaitsForSessionLock::kind))
        reports_.waits_for_session_lock = true;
    else if (body.starts_with(routing::Unavailable::kind))
        return Event::unavailable;
    else if (body.starts_with(routing::Cancelled::kind))
        return Event::cancelled;
    else if (body.starts_with(routing::Settings::kind) && is_reader_ && reports_on_client_request())
        applied_.settings.clear();
    return steps_.empty() && !routing::is_asynchronous_report(body) ? Event::answer : Event::none;
}

void Backend::note_ready(const Piece &piece) {
    ready_count_++;
    reports_.waits_for_session_lock = false;
    in_transaction_ = !piece.whole() || piece.body() != "I";
    if (!in_transaction_)
        reports_.external_effects = false;
    note_flushed(reports_.reached.timeline, reports_.reached.lsn);
}

void Backend::note_flushed(std::uint32_t timeline, std::uint64_t lsn) {
    if (timeline == search_from_.timeline)
        search_from_.lsn = std::max(search_from_.lsn, lsn);
}

Backend::Event Backend::login_piece(const Piece &piece, std::string &to_client) {
    if (!piece.whole() || announcements.size() > login_messages_bytes_max)
        return fail({"08P01", "the server has sent too much during the login"});
    Authentication &authentication = *login_->authentication;
    if (stage_ == Stage::greeting) {
        const Welcomed welcomed = read_welcome(piece, login_->channel);
        if (welcomed.error)
            return fail(*welcomed.error);
        cluster_ = welcomed.cluster;
        capabilities_ = welcomed.capabilities;
        stage_ = Stage::login;
    } else if (piece.type == 'E') {
        return fail(read_error(piece.body()));
    } else if (piece.type == 'R') {
        Output output;
        if (const std::optional<Error> error = authentication.from_server(piece.body(), output))
            return fail(*error);
        to_client += output.to_client;
        to_server += output.to_server;
        if (authentication.succeeded()) {
            to_server += login_->resume;
            announcements.insert(0, piece.bytes);
        }
    } else if (piece.type == 'Z') {
        if (!authentication.succeeded() || awaits_outcome_)
            return fail({"08P01", "the server has ended the login early"});
        ready_count_ = 1;
        stage_ = Stage::logged_in;
        login_.reset();
        return Event::logged_in;
    } else if (piece.type != routing::message_type) {
        announcements += piece.bytes;
    } else if (routing::ScramSecret secret; routing::decode_message(piece.body(), secret)) {
        authentication.take_secret(secret.keys);
    } else if (!authentication.succeeded()) {
        return fail({"08P01", "the server has sent a report before the authentication"});
    } else {
        take_report(piece);
        return Event::login_report;
    }
    return Event::none;
}

Backend::Event Backend::keys_derived() {
    Output output;
    if (const std::optional<Error> error = login_->authentication->keys_derived(output))
        return fail(*error);
    to_server += output.to_server;
    return Event::none;
}

void Backend::send(std::string_view messages) {
    if (reports_.mobility.reuses_plans)
        lookups_.append(messages, to_server);
    else
        to_server += messages;
}

// ---- the router's own exchanges ----

Backend::Event Backend::step_piece(const Piece &piece) {
    if (!piece.first)
        return Event::none;
    const Step &step = steps_.front();
    const bool prepares = step.kind == Step::Kind::preparation;
    if (piece.type == 'E') {
        const Error error = read_error(piece.body());
        if (is_fatal(piece.body()) || (prepares ? is_transient(error.sqlstate) : step.kind != Step::Kind::discarded))
            return fail(error);
        if (prepares)
            refused_statements_.insert(step.name);
    } else if (piece.type == '1' && prepares && !piece.body().starts_with(step.signature)) {
        refused_statements_.insert(step.name);
        prepare_again(std::string(step.name), nullptr);
    } else if (piece.type == 'A' && piece.whole()) {
        return Event::answer; // the backend may exit before the exchange ends
    } else if (piece.type == 'S' && piece.whole()) {
        announcements += piece.bytes;
    } else if (piece.type == (step.kind == Step::Kind::closing ? '3' : 'Z')) {
        steps_.erase(steps_.begin());
        if (steps_.empty() && awaits_outcome_)
            return fail({"08P01", "the server has not answered the request to resume"});
        if (rolls_back_)
            roll_back();
        return steps_.empty() ? Event::ready : Event::none;
    }
    return Event::none;
}

void Backend::send_query(std::string_view sql) {
    put_message(to_server, 'Q', zero_terminated(sql));
    steps_.emplace_back();
    applied_.unnamed.reset();
}

void Backend::probe() {
    put_message(to_server, 'S', "");
    steps_.emplace_back();
}

std::uint64_t Backend::request_number() const {
    return ready_count_ + steps_.size() -
           static_cast<std::size_t>(std::ranges::count(steps_, Step::Kind::closing, &Step::kind));
}

bool Backend::can_be_shared() const {
    return is_pooled() && is_ready() && !in_transaction_ && to_server.empty() && frames.is_between_messages() &&
           !reports_.mobility.keeps_backend && !reports_.has_unreadable && !is_terminating_;
}

void Backend::discard_answer(const StatementNames &changed) {
    for (const std::string &name : changed)
        if (!name.empty())
            applied_.statements.note_doubt(name);
    applied_.unnamed.reset();
    steps_.push_back({Step::Kind::discarded});
}

void Backend::roll_back() {
    rolls_back_ = !steps_.empty();
    if (is_ready() && in_transaction_) {
        send_query("ROLLBACK");
        steps_.back().kind = Step::Kind::rollback;
    }
}

void Backend::pass_terminate() {
    put_message(to_server, 'X', "");
    is_terminating_ = true;
}

// During a login, the server would log a failure.
void Backend::log_out() {
    if (is_logged_in())
        pass_terminate();
    close();
}

void Backend::close() {
    stage_ = Stage::closed;
    login_.reset();
}

} // namespace pg_ha::router
