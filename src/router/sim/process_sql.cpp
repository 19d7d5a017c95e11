// SPDX-License-Identifier: PostgreSQL
//
// A server process's requests and transactions.
#include "process.hpp"

namespace pg_ha::router::sim {

namespace {

std::string take_word(std::string_view &text) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(text.size(), word.size() + 1));
    return std::string(word);
}

} // namespace

void Process::take_request(char type, std::string_view body) {
    if (type == routing::message_type && std::exchange(expects_attach_, false)) {
        if (routing::Attach given; routing::decode_message(body, given))
            attach(given);
        else
            report_admission();
        send('3');
        messages_ = before_tail_ = 0;
        return tail_.clear();
    }
    if (routing::AttachedStatement given; type == routing::message_type && routing::decode_message(body, given)) {
        statements_[""] = given.text;
        return;
    }
    std::string_view rest = body;
    const std::string first(take_string(rest));
    const std::string second(take_string(rest));
    if (type == 'S') {
        is_skipping_ = false;
        status_ == 'I' ? commit("", [this] { ready(); }) : ready();
    } else if (is_skipping_) {
        return;
    } else if (type == 'H') {
        flush();
    } else if (std::string_view sql = first; type == 'Q') {
        statements_.erase("");
        execute({take_word(sql), take_word(sql), take_word(sql), true});
    } else if (type == 'P' && !first.empty() && statements_.contains(first)) {
        running_ = {};
        fail("42P05");
    } else if (type == 'P') {
        statements_[first] = second;
        std::string description(4, 's');
        routing::encode_fields(description, routing::Contract{});
        send('1', description);
    } else if (type == 'D') {
        send('n');
    } else if (type == 'B' && !statements_.contains(second)) {
        running_ = {};
        fail("26000");
    } else if (type == 'B') {
        portal_ = {statements_[second], take_word(rest), take_word(rest)};
        send('2');
    } else if (type == 'E') {
        execute(portal_);
    } else if (type == 'C' && first.substr(1) == routing::attach_name) {
        expects_attach_ = true;
    } else if (type == 'C') {
        statements_.erase(first.substr(1));
        send('3');
    }
}

// ---- statements ----

bool Process::is_refused() {
    const std::string_view verb = running_.verb();
    const bool ends = verb == "COMMIT" || verb == "ROLLBACK";
    const bool is_reader = request_.splitting == routing::Splitting::standby;
    const bool only_reads = ends || verb == "BEGIN" || verb == "READ" || verb == "SLEEP";
    if (is_lost_ && status_ == 'T' && verb != "ROLLBACK") {
        status_ = ends ? 'I' : status_;
        fail("40001");
    } else if (status_ == 'E' && !ends) {
        fail("25P02");
    } else if (is_reader && !ends && (!only_reads || &member_ == database_.primary)) {
        report(routing::Declined{});
        fail("25006");
    } else {
        return false;
    }
    return true;
}

// The router's own BEGIN and ROLLBACK name no client.
void Process::execute(Statement statement) {
    running_ = std::move(statement);
    if (!running_.client.empty()) {
        network_.require(owner_.empty() || owner_ == running_.client, "a backend has at most one client");
        owner_ = running_.client;
    }
    // Unlike on a real server, an empty query succeeds even in a lost transaction.
    if (running_.text.empty()) {
        send('I');
        return ready();
    }
    if (is_refused())
        return;
    if (running_.verb() == "LOCK" || running_.verb() == "GUARD" || running_.verb() == "ACQUIRE")
        lock();
    else if (running_.verb() == "SLEEP")
        pause(Wait::time, std::chrono::milliseconds(std::stoi(running_.argument)), [this] { complete(); });
    else
        complete();
}

void Process::lock() {
    if (replay_guard_.requests_left() > 0 && running_.argument == Database::contested_lock)
        running_.argument = Database::blocked_lock;
    if (running_.verb() != "LOCK")
        network_.require(!replay_guard_.prevent_replay(routing::ReplayObstacle::advisory_lock),
                         "a transaction replay takes no advisory lock");
    const bool is_of_session = running_.verb() == "ACQUIRE";
    was_kept_ = was_kept_ || is_of_session;
    if (database_.locks.try_emplace(running_.argument, this).first->second != this) {
        wait_ = Wait::lock;
        if (is_of_session && request_.pooled)
            report(routing::WaitsForSessionLock{});
        return wire_->send(output_);
    }
    session_lock_ = is_of_session ? running_.argument : session_lock_;
    holds_guard_ = holds_guard_ || running_.verb() == "GUARD";
    complete();
}

void Process::retry_lock() {
    if (wait_ == Wait::lock && database_.locks.try_emplace(running_.argument, this).second)
        pause(Wait::time, {}, [this] { lock(); });
}

void Process::complete() {
    const std::string_view verb = running_.verb();
    const std::string tag(status_ == 'E' ? "ROLLBACK" : verb);
    const bool ends = verb == "COMMIT" || verb == "ROLLBACK";
    if (verb == "BEGIN") {
        status_ = 'T';
        is_lost_ = std::exchange(expects_lost_, false);
        if (request_.splitting == routing::Splitting::standby)
            report(routing::ReadTransaction{});
    } else if (ends) {
        status_ = 'I';
        rows_.resize(tag == "COMMIT" ? rows_.size() : 0);
    } else {
        if (verb == "WRITE")
            rows_.push_back(running_.argument);
        setting_ = verb == "SET" ? running_.argument : setting_;
        session_lock_ = verb == "RELEASE" ? "" : session_lock_;
        has_temporary_table_ = verb == "TEMP" || (has_temporary_table_ && verb != "DISCARD");
        was_kept_ = was_kept_ || has_temporary_table_;
        const std::uint64_t visible = verb == "READ" ? database_.visible_on(member_).lsn : 0;
        send('D', running_.text + " " + setting_ + " " + std::to_string(visible));
    }
    const auto answer = [this, tag] {
        send('C', zero_terminated(tag));
        if (running_.is_simple)
            ready();
    };
    status_ == 'I' && (running_.is_simple || ends) ? commit(tag, answer) : answer();
}

void Process::fail(const char *sqlstate) {
    put_error(output_, "ERROR", {is_lost_ && status_ == 'T' ? "40001" : sqlstate, "failed"});
    tail_.clear();
    before_tail_ = ++messages_;
    rows_.clear();
    release_locks(false);
    status_ = status_ == 'I' ? 'I' : 'E';
    is_skipping_ = !running_.is_simple;
    running_.is_simple ? ready() : flush();
}

// ---- the end of a transaction ----

void Process::commit(const std::string &tag, const std::function<void()> &next) {
    if (rows_.empty()) {
        release_locks(false);
        return next();
    }
    network_.require(!replay_guard_.prevent_replay(routing::ReplayObstacle::commit),
                     "a transaction replay commits nothing");
    database_.wal.push_back({std::exchange(rows_, {}), request_.connection, request_number_, before_tail_,
                             tail_ + (tag.empty() ? "" : message('C', zero_terminated(tag))),
                             !tag.empty() && running_.is_simple});
    last_commit_ = database_.wal.size();
    pause(Wait::commit, network_.up_to(network_.one_in(20) ? 50ms : 3ms), [this, next] {
        database_.confirm(last_commit_);
        release_locks(false);
        next();
    });
}

void Process::release_locks(bool also_of_session) {
    const auto is_released = [&](const auto &lock) {
        return lock.second == this && (also_of_session || lock.first != session_lock_);
    };
    holds_guard_ = false;
    if (std::erase_if(database_.locks, is_released) > 0)
        database_.wake_lock_waiters();
}

void Process::ready() {
    replay_guard_.end_request(status_ == 'I');
    if (const auto obstacle = replay_guard_.take_unreported();
        obstacle != routing::ReplayObstacle::none &&
        (database_.replays_transactions || database_.finishes_transactions))
        report(routing::NoReplay{obstacle});
    report_state();
    put_message(output_, 'Z', {&status_, 1});
    request_number_++;
    messages_ = before_tail_ = 0;
    tail_.clear();
    is_lost_ = is_lost_ && status_ != 'I';
    if (status_ == 'I' && session_lock_.empty() && !has_temporary_table_)
        owner_.clear();
    flush();
}

void Process::report_state() {
    routing::Position position = database_.visible_on(member_);
    if (request_.splitting == routing::Splitting::primary || (request_.reports_seen && !request_.read_only))
        report(routing::Seen{position});
    position.lsn = request_.read_only ? position.lsn : last_commit_;
    if ((request_.read_only || last_commit_ != 0) && std::exchange(reported_position_, position) != position)
        report(routing::Reached{position});
    if (std::exchange(reported_setting_, setting_) != setting_) {
        std::string values;
        routing::encode(values, routing::NamedValue{"app.value", setting_});
        report(routing::Settings{.values = values});
    }
    routing::SessionPins pins{.holds_transaction_locks = holds_guard_};
    pins.found |= has_temporary_table_ ? bit_of(routing::Pin::temporary_objects) : 0;
    pins.found |= session_lock_.empty() ? 0 : bit_of(routing::Pin::advisory_locks);
    routing::Mobility mobility = pins.mobility(request_.pooled);
    mobility.may_replay = database_.replays_transactions;
    mobility.may_finish = database_.finishes_transactions;
    mobility.ends_with_transaction = options_ == Database::options_that_disconnect;
    if (std::exchange(reported_mobility_, mobility) != mobility)
        report(mobility);
}

} // namespace pg_ha::router::sim
