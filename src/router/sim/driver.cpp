// SPDX-License-Identifier: PostgreSQL
#include "driver.hpp"

namespace pg_ha::router::sim {

namespace {

std::string startup_packet(std::uint32_t code, std::string_view body) {
    std::string packet;
    routing::encode(packet, static_cast<std::uint32_t>(body.size() + 8));
    routing::encode(packet, code);
    return packet.append(body);
}

} // namespace

Driver::Driver(Site &site, Login login, bool has_wrong_password, Done done)
    : site_(site), network_(site.network), login_(std::move(login)), done_(std::move(done)),
      password_(site.database.roles.at(login_.role).password),
      secret_version_(site.database.roles.at(login_.role).secret_version),
      may_be_admitted_(!has_wrong_password || password_.empty()), wire_(connect("client " + name_)), requests_(1) {
    password_ += has_wrong_password ? "?" : "";
    const auto received = [this](std::string_view bytes) {
        while (const std::optional<Piece> piece = wire_ ? frames_.next(bytes) : std::nullopt)
            take_message(*piece);
    };
    wire_->start({received, [this](const std::string &) { closed(); }});
    std::string parameters;
    for (const std::string &text : {std::string("user"), login_.role, std::string("options"), login_.options})
        parameters += zero_terminated(text);
    std::string packet = startup_packet(3 << 16, parameters + '\0');
    wire_->send(packet);
}

std::shared_ptr<Wire> Driver::connect(const std::string &name) {
    const auto [own, of_router] = Wire::pair(network_, network_.hosts[0], name);
    site_.accept(of_router, login_.port);
    return own;
}

// ---- requests ----

std::string Driver::parse(const std::string &name, const std::string &text) {
    statements_[name] = text;
    return (name.empty() ? "" : message('C', "S" + zero_terminated(name))) +
           message('P', zero_terminated(name) + zero_terminated(text));
}

// Clients give the same few names to different statements, and different names to the same statement.
std::string Driver::messages_for(Request &request, const std::string &verb) {
    if (verb == "PING")
        return message('Q', zero_terminated(""));
    request.text = verb + "#" + std::to_string(network_.below(2));
    const std::string arguments = name_ + " " + request.argument;
    if (!unfinished_ && network_.one_in(3)) {
        statements_.erase("");
        return message('Q', zero_terminated(request.text + " " + arguments));
    }
    const std::string name = unfinished_.value_or(network_.one_of({"", "a", "b", "c"}));
    const bool is_prepared = statements_[name].starts_with(verb) && (!name.empty() || unfinished_);
    unfinished_.reset();
    request.text = is_prepared ? statements_[name] : request.text;
    return (is_prepared ? "" : parse(name, request.text)) + message('B', '\0' + zero_terminated(name) + arguments) +
           message('E') + message('S');
}

void Driver::run(const std::string &verb, const std::string &argument, std::size_t count) {
    std::string bytes;
    while (count-- > 0) {
        Request &request = requests_.emplace_back();
        request.argument = verb == "WRITE" || verb == "GUARD" ? std::to_string(++site_.ledger.rows) : argument;
        request.argument += verb == "GUARD" ? "g" : "";
        request.follows_lost_guard = !guard_.empty() && !site_.database.locks.contains(guard_);
        request.must_see = std::max(seen_, site_.consistent_ports.contains(login_.port) && !in_transaction()
                                               ? site_.ledger.newest_acknowledged
                                               : 0);
        bytes += messages_for(request, verb);
        if (count > 0) // this request may fail before its Parse
            statements_.clear();
    }
    wire_->send(bytes);
}

void Driver::prepare_without_sync(const std::string &verb) {
    const std::string &name = unfinished_.emplace(network_.one_of({"", "a"}));
    requests_.emplace_back();
    std::string bytes = parse(name, verb + "#2") + message('D', "S" + zero_terminated(name)) + message('H');
    wire_->send(bytes);
}

void Driver::cancel() {
    if (cancel_key_.empty() || cancel_wire_ || !wire_)
        return;
    has_cancelled_ = true;
    cancel_wire_ = connect("cancel " + name_);
    cancel_wire_->start({[](std::string_view) {},
                         [this](const std::string &) {
                             cancel_wire_.reset();
                             finish();
                         }});
    std::string packet = startup_packet(80877102, cancel_key_);
    cancel_wire_->send(packet);
}

void Driver::disconnect(bool sends_terminate) {
    if (std::string bytes = message('X'); wire_ && sends_terminate && !cancel_key_.empty())
        wire_->send(bytes);
    note_rows_if_known();
    wire_.reset();
    cancel_wire_.reset();
}

// ---- answers ----

void Driver::take_message(const Piece &piece) {
    const std::string_view body = piece.body();
    network_.require(piece.type != routing::message_type, "no client gets a message that is meant for the router");
    if (piece.type == 'E' && is_fatal(body)) {
        failure_ = error_field(body, 'C');
        // The error stands for a rollback, unless the commit's own answer has preceded it.
        if (!requests_.empty() && requests_.front().tag.empty() && requests_.front().text.starts_with("WRITE"))
            uncommitted_.push_back(requests_.front().argument);
        if (requests_.empty() || requests_.front().tag.empty())
            note_rows(false);
        return;
    }
    network_.require(!requests_.empty(), "a client gets only answers to its own requests");
    if (requests_.empty())
        return;
    Request &request = requests_.front();
    if (std::string bytes = message('p', zero_terminated(password_)); piece.type == 'R' && body.back() != 0) {
        wire_->send(bytes);
    } else if (piece.type == 'K') {
        cancel_key_ = body;
        logged_in_at_ = network_.now();
        network_.require(may_be_admitted_, "no client logs in with a wrong password");
        if (secret_version_ != site_.database.roles.at(login_.role).secret_version)
            secret_version_.reset();
    } else if (piece.type == 'D') {
        check_row(request, body);
    } else if (piece.type == 'C') {
        network_.require(request.tag.empty(), "no statement is answered twice");
        request.tag = body.substr(0, body.size() - 1);
    } else if (piece.type == 'E') {
        request.failure = error_field(body, 'C');
        network_.require(request.failure == "40001" || (request.failure == "57014" && has_cancelled_),
                         "a statement fails only with 40001, or if its own client has cancelled it");
        network_.require(request.failure != "40001" || login_.options != Database::options_that_disconnect,
                         "a session that wants to end with its transaction gets no 40001");
        if (std::string sync = message('S'); std::exchange(unfinished_, std::nullopt))
            wire_->send(sync);
    } else if (piece.type == 'Z' || (piece.type == 'n' && unfinished_)) {
        end_request(piece.type == 'Z' ? body[0] : status_);
    }
}

void Driver::check_row(Request &request, std::string_view row) {
    const std::string start =
        request.text + " " + (request.text.starts_with("SET") ? request.argument : setting_) + " ";
    network_.require(!std::exchange(request.has_row, true), "no statement is answered twice");
    network_.require(row.starts_with(request.text + " "), "each client runs its own prepared statements");
    network_.require(row.starts_with(start), "each client sees its own settings");
    if (!request.text.starts_with("READ") || !row.starts_with(start))
        return;
    const std::uint64_t visible = std::stoull(std::string(row.substr(start.size())));
    network_.require(visible >= request.must_see, "a read sees all commits that its client could know of");
    seen_ = std::max(seen_, visible);
}

// A client may ignore errors and wait for its connection to close, so not even a failure may keep it open.
void Driver::check_guard(const Request &request, char status) {
    network_.require(guard_.empty() || (!request.follows_lost_guard && request.failure != "40001"),
                     "a session that has lost a guarding lock ends, and gets no answer before");
    if (status != 'T')
        guard_.clear();
    else if (request.tag == "GUARD")
        guard_ = request.argument;
}

// A connection that logs in after the loss can write without the lock, as it could behind any proxy.
void Driver::check_lock_of(const Driver &holder) const {
    const auto loss = site_.database.lost_locks.find(holder.name_);
    if (loss == site_.database.lost_locks.end() || loss->second.time < holder.locked_at_)
        return;
    network_.require(seen_ <= loss->second.position || logged_in_at_ >= loss->second.time,
                     "no session writes after another session of its client has lost a lock");
}

void Driver::end_request(char status) {
    const Request request = std::move(requests_.front());
    requests_.pop_front();
    const bool has_succeeded = request.failure.empty();
    network_.require(!has_succeeded || request.text.empty() || !request.tag.empty(), "each answer is complete");
    if (request.text.starts_with("WRITE"))
        uncommitted_.push_back(request.argument);
    if (has_succeeded && request.text.starts_with("ACQUIRE"))
        locked_at_ = network_.now();
    if (has_succeeded && request.text.starts_with("SET"))
        setting_ = request.argument;
    if (!has_succeeded) {
        failure_ = request.failure;
        statements_.clear();
    }
    const bool stays_in_transaction =
        request.tag == "BEGIN" || (in_transaction() && request.tag != "COMMIT" && request.tag != "ROLLBACK");
    network_.require(!has_succeeded || stays_in_transaction == (status != 'I'), "a transaction ends only at its end");
    check_guard(request, status);
    status_ = status;
    if (status == 'I')
        note_rows(has_succeeded && request.tag != "ROLLBACK");
    finish();
}

void Driver::note_rows(bool are_committed) {
    Ledger &ledger = site_.ledger;
    const std::vector<Commit> &wal = site_.database.wal;
    for (const std::string &row : uncommitted_) {
        (are_committed ? ledger.acknowledged : ledger.failed).insert(row);
        for (std::size_t i = wal.size(); are_committed && i > seen_; i--)
            seen_ = std::ranges::count(wal[i - 1].rows, row) > 0 ? i : seen_;
        ledger.newest_acknowledged = std::max(ledger.newest_acknowledged, are_committed ? seen_ : 0);
    }
    uncommitted_.clear();
}

// The connection ends. Only a request without an answer may still commit.
void Driver::note_rows_if_known() {
    if (requests_.empty())
        note_rows(false);
    uncommitted_.clear();
}

void Driver::closed() {
    network_.require(!must_continue, "an open session continues after a change of its role");
    wire_.reset();
    const bool was_waiting = !requests_.empty();
    note_rows_if_known();
    requests_.clear();
    failure_ = failure_.empty() ? "closed" : failure_;
    if (was_waiting)
        finish();
}

void Driver::finish() {
    if (!requests_.empty() || cancel_wire_)
        return;
    has_cancelled_ = false;
    done_(wire_ ? std::exchange(failure_, "") : failure_);
}

} // namespace pg_ha::router::sim
