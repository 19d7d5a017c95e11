// SPDX-License-Identifier: PostgreSQL
#include "session_core.hpp"

#include <algorithm>

namespace pg_ha::router {

SessionCore::SessionCore(const StartupPacket &startup, SessionOptions &&options, Counters &counters)
    : identity_(startup.parameters, startup.user, std::move(options)), counters_(counters),
      conversation_(startup, counters_.replay_totals), is_replication_(startup.replication) {}

// ---- the state ----

bool SessionCore::may_enter(State next) const {
    switch (next) {
    case State::logging_in:
        return false;
    case State::detached:
        return has_logged_in_ && !has_ended();
    case State::forwarding:
        return (is(State::detached) || is(State::replaying)) && is_served_by(main_) &&
               main().was_attached_to(identity_.cancel_key());
    case State::routing:
        return (is(State::detached) || is(State::reading)) && options().splits && !in_transaction();
    case State::reading:
        return is(State::routing) && has_request() && second().is_ready();
    case State::resolving:
        return is(State::forwarding) && has_request();
    case State::replaying:
        return (is(State::detached) || is(State::resolving)) && in_transaction();
    case State::ended:
        break;
    }
    return !has_ended();
}

void SessionCore::enter(State next) {
    if (!may_enter(next))
        throw BrokenInvariant("a session in state " + std::to_string(static_cast<int>(state_)) +
                              " lacks the preconditions of state " + std::to_string(static_cast<int>(next)));
    state_ = next;
    unresolved_.reset();
    if (next == State::resolving)
        unresolved_ = {main().request_number(), main().search_from(), main().answer_key()};
}

void SessionCore::finish_login(LoginResult result) {
    identity_.finish_login(std::move(result));
    has_logged_in_ = true;
    enter(State::detached);
}

// A client takes an error for a rollback, so it gets none while a commit is possible.
void SessionCore::end(const std::optional<Error> &error) {
    if (has_ended())
        return;
    if (!has_logged_in_)
        last_refusal_ = error;
    const bool may_have_committed =
        is(State::resolving) && !options().read_only && !is_injected(InjectedBug::error_while_resolving);
    if (error && !may_have_committed && !conversation_.client_is_inside_message())
        put_error(conversation_.to_client(), "FATAL", *error);
    // A Terminate must not complete a message of the client.
    if (!is_free(main_) && conversation_.client_sends_message())
        main().close();
    for (const Place place : {main_, second_place()})
        if (!is_free(place))
            backend(place).log_out();
    enter(State::ended);
}

void SessionCore::end(const char *reason, const std::optional<Error> &error) {
    count_end(reason);
    end(error);
}

void SessionCore::count_end(const char *reason) {
    (has_logged_in_ ? counters_.sessions_ended : counters_.refused)[reason]++;
    if (in_transaction() || is(State::resolving))
        note_lost_transaction(reason);
    if (has_guard())
        note_lost_guard();
}

void SessionCore::note_lost_guard(bool is_covered) {
    losses_.guard = losses_.guard || !(has_reported_guard_ || is_covered || options().read_only);
    has_reported_guard_ = true;
}

void SessionCore::note_lost_transaction(const char *reason) {
    if (has_counted_transaction_)
        return;
    has_counted_transaction_ = in_transaction();
    losses_.transaction = reason;
    losses_.outcome = is(State::resolving) && !options().read_only ? "unknown" : "rolled_back";
    counters_.lost_transactions[losses_.outcome]++;
}

// ---- the backends ----

void SessionCore::hold(Place place, Backend &backend) {
    invariant(backends_[place] == &closed_ && !has_ended(), "a session holds one backend in each place");
    backends_[place] = &backend;
}

void SessionCore::release(Place place) {
    if (place == main_ && main().is_open()) {
        if (options().splits)
            require(position());
        remembers_unlogged_tables_ = pin() == routing::Pin::unlogged_tables;
        previous_backend_ = {};
    }
    router::release(backend(place).announcements);
    backends_[place] = &closed_;
    if (place == main_ && is(State::forwarding))
        enter(State::detached);
}

void SessionCore::close_main() {
    if (is_served_by(main_))
        previous_backend_ = main().id();
    has_lost_backend_ = has_lost_backend_ || main().is_logged_in();
    conversation_.note_lost(main());
    main().log_out();
    if (is(State::forwarding))
        enter(State::detached);
    if (options().splits)
        require(position());
}

bool SessionCore::attach(Backend &backend, const SessionState &state, Backend::AttachOptions options) {
    invariant(backend.is_open(), "a session attaches only to an open backend");
    if (identity_.is_pooled())
        options.client = identity_.pooled_client(pin() == routing::Pin::unlogged_tables);
    return backend.attach(state, options);
}

void SessionCore::take_announcements() {
    Backend &backend = main();
    // The transaction may have changed a parameter, so the client must not hear of the value from before it.
    if (is(State::replaying))
        return for_each_message(std::exchange(backend.announcements, {}), [&](const Piece &piece) {
            (piece.type == 'A' ? conversation_.to_client() : backend.announcements) += piece.bytes;
        });
    conversation_.note_configuration(backend.reports().mobility.configuration);
    if (!backend.was_attached_to(identity_.cancel_key()) ||
        (identity_.is_pooled() && !backend.has_settings_of(conversation_.state())))
        return router::release(backend.announcements);
    // Another client may have been told of a reload. A transaction on the reader has parameters of its own.
    if (backend.is_pooled() && !is_for_reader() && backend.parameters() != conversation_.parameters())
        backend.announcements += backend.parameters();
    conversation_.note_attached(backend);
}

bool SessionCore::is_free(Place place) const {
    if (!identity_.is_pooled() || options().is_for_console || !backend(place).can_be_shared())
        return false;
    if (place != main_)
        return !is_for_reader();
    // An ended session has closed each backend that was not free.
    if (!has_logged_in_ || has_ended())
        return true;
    // After a lost transaction, the backend expects the block that stands for it.
    if (!is_for_reader() && (has_request() || in_transaction()))
        return false;
    // The backend has received only part of the client's message.
    if (is(State::forwarding) && conversation_.client_sends_message())
        return false;
    return reason_to_keep() == nullptr && main().listed_pin() == routing::Pin::none;
}

const char *SessionCore::reason_to_keep() const {
    if (!main().is_logged_in())
        return nullptr;
    if (const routing::Mobility &mobility = main().reports().mobility; mobility.keeps_backend)
        return routing::text_of_keeping(mobility.pin).code;
    if (main().reports().waits_for_session_lock && !is_injected(InjectedBug::lock_waiter_counted))
        return routing::text_of(routing::Pin::advisory_locks).code;
    // After a bulk INSERT, its client may be idle for hours.
    if (const Statement &unnamed = conversation_.state().statements.unnamed();
        unnamed.version != 0 && !unnamed.can_be_restored() && !conversation_.has_bound_unnamed())
        return routing::text_of(routing::Pin::prepared_statements).code;
    const routing::Pin own = conversation_.requests().may_get_spare_ready() ? routing::Pin::protocol : pin_of_router();
    return own != routing::Pin::none ? routing::text_of(own).code : nullptr;
}

// ---- the conversation ----

void SessionCore::note_answer(Place place) {
    answered_.requests++;
    answered_.transactions += in_transaction() ? 0 : 1;
    has_counted_transaction_ = has_counted_transaction_ && in_transaction();
    has_reported_guard_ = false;
    backend(place).note_answered(conversation_.state());
    if (place != main_)
        return require(second().reports().reached);
    remembers_unlogged_tables_ = false;
    if (options().read_only)
        conversation_.note_reached(main().reports().reached);
}

// ---- pins and positions ----

routing::Pin SessionCore::pin_of_router() const {
    if (main().reports().has_unreadable)
        return routing::Pin::unreadable_message;
    if (!conversation_.requests().is_tracked())
        return is_replication_ ? routing::Pin::replication : routing::Pin::protocol;
    return conversation_.state().statements.can_be_restored() ? routing::Pin::none : routing::Pin::prepared_statements;
}

routing::Pin SessionCore::pin() const {
    if (remembers_unlogged_tables_)
        return routing::Pin::unlogged_tables;
    return conversation_.mobility().pin != routing::Pin::none ? conversation_.mobility().pin : pin_of_router();
}

bool SessionCore::has_pin(routing::PinSet pins) const {
    const routing::Mobility &mobility = conversation_.mobility();
    return ((bit_of(mobility.pin) | bit_of(mobility.hidden_pin) | mobility.later_pins) & pins) != 0;
}

bool SessionCore::has_guard() const {
    return has_lock() || (has_pin(bit_of(routing::Pin::unlogged_tables)) && !remembers_unlogged_tables_);
}

routing::Position SessionCore::position() const {
    return std::max({conversation_.position(), main().reports().seen.position, required_}, routing::is_before);
}

} // namespace pg_ha::router
