// SPDX-License-Identifier: PostgreSQL
#include "session_core.hpp"

#include <algorithm>

namespace pg_ha::router {

SessionCore::SessionCore(const StartupPacket &startup, SessionOptions options, Counters &all_counters)
    : identity(startup.parameters, startup.user, std::move(options)), counters(all_counters),
      to_client(startup.negotiation), is_replication_(startup.replication) {
    conversation.transcript.totals = &counters.replay_totals;
    if (is_replication_)
        conversation.requests().lose_track();
}

// ---- the state ----

void SessionCore::enter(State next) {
    if (!may_change(state_, next))
        throw BrokenInvariant("a session does not change from " + std::string(name_of(state_)) + " to " +
                              std::string(name_of(next)));
    invariant(next != State::forwarding || main().is_logged_in(),
              "a session forwards only to a backend that has logged in");
    state_ = next;
    has_logged_in_ = has_logged_in_ || next != State::ended;
}

void SessionCore::detach() {
    enter(!has_request() ? State::idle : main().is_logged_in() ? State::attaching : State::waiting);
}

// A client takes an error for a rollback, so it gets none while a commit is possible.
void SessionCore::end(const std::optional<Error> &error) {
    if (has_ended())
        return;
    if (!has_logged_in_)
        last_refusal = error;
    const bool may_have_committed =
        is(State::resolving) && !options().read_only && !is_injected(InjectedBug::error_while_resolving);
    if (error && !may_have_committed && !conversation.client_is_inside_message())
        put_error(to_client, "FATAL", *error);
    // A Terminate must not complete a message of the client.
    if (!is_free(main_) && client_frames.inside_message())
        main().close();
    for (const Place place : {main_, second_place()})
        if (!is_free(place))
            backend(place).log_out();
    enter(State::ended);
}

void SessionCore::end(const char *reason, const std::optional<Error> &error) {
    (has_logged_in_ ? counters.sessions_ended : counters.refused)[reason]++;
    end(error);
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
        previous_backend = {};
    }
    router::release(backend(place).announcements);
    backends_[place] = &closed_;
    if (place == main_ && is(State::forwarding))
        detach();
}

void SessionCore::close_main() {
    if (is_served_by(main_))
        previous_backend = main().id();
    has_lost_backend_ = has_lost_backend_ || main().is_logged_in();
    main().log_out();
    if (is(State::forwarding))
        detach();
    conversation.requests().expect_no_spare_ready();
    conversation.flush_notifications(to_client);
    if (options().splits)
        require(position());
}

bool SessionCore::attach(Backend &backend, const SessionState &state, Backend::AttachOptions options) {
    invariant(backend.is_open(), "a session attaches only to an open backend");
    if (identity.is_pooled())
        options.client = identity.pooled_client(pin() == routing::Pin::unlogged_tables);
    return backend.attach(state, options);
}

// The reader may be in the middle of a message.
void SessionCore::take_announcements() {
    Backend &backend = main();
    // The transaction may have changed a parameter, so the client must not hear of the value from before it.
    if (is(State::replaying))
        return for_each_message(std::exchange(backend.announcements, {}), [&](const Piece &piece) {
            (piece.type == 'A' ? to_client : backend.announcements) += piece.bytes;
        });
    conversation.mobility.configuration = backend.reports().mobility.configuration;
    if (!backend.was_attached_to(identity.cancel_key()) ||
        (identity.is_pooled() && !backend.has_settings_of(conversation.state)))
        return router::release(backend.announcements);
    // Another client may have been told of a reload. A transaction on the reader has parameters of its own.
    if (backend.is_pooled() && !is_for_reader() && backend.parameters() != conversation.parameters)
        backend.announcements += backend.parameters();
    conversation.mobility = backend.reports().mobility;
    for (const std::string &name : backend.take_refused_statements())
        conversation.state.statements.remove(name);
    if (!backend.announcements.empty() && !conversation.client_is_inside_message())
        conversation.announce(std::exchange(backend.announcements, {}), to_client);
}

bool SessionCore::is_free(Place place) const {
    if (!identity.is_pooled() || options().is_for_console || !backend(place).can_be_shared())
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
    if (is(State::forwarding) && client_frames.inside_message())
        return false;
    return reason_to_keep() == nullptr && main().listed_pin() == routing::Pin::none;
}

const char *SessionCore::reason_to_keep() const {
    if (!main().is_logged_in())
        return nullptr;
    if (!main().is_pooled())
        return "old_release";
    if (const routing::Mobility &mobility = main().reports().mobility; mobility.keeps_backend)
        return routing::text_of_keeping(mobility.pin).code;
    if (main().reports().waits_for_session_lock && !is_injected(InjectedBug::lock_waiter_counted))
        return routing::text_of(routing::Pin::advisory_locks).code;
    if (const Statement &unnamed = conversation.state.statements.unnamed();
        unnamed.version != 0 && !unnamed.can_be_restored())
        return routing::text_of(routing::Pin::prepared_statements).code;
    const routing::Pin own = conversation.requests().may_get_spare_ready() ? routing::Pin::protocol : pin_of_router();
    return own != routing::Pin::none ? routing::text_of(own).code : nullptr;
}

// ---- the conversation ----

void SessionCore::note_answer(Place place) {
    answered_.requests++;
    answered_.transactions += in_transaction() ? 0 : 1;
    backend(place).note_answered(conversation.state);
    if (place != main_)
        return require(second().reports().reached);
    remembers_unlogged_tables_ = false;
    if (options().read_only)
        conversation.position = main().reports().reached;
}

// ---- pins and positions ----

routing::Pin SessionCore::pin_of_router() const {
    if (main().reports().has_unreadable)
        return routing::Pin::unreadable_message;
    if (!conversation.requests().is_tracked())
        return is_replication_ ? routing::Pin::replication : routing::Pin::protocol;
    return conversation.state.statements.can_be_restored() ? routing::Pin::none : routing::Pin::prepared_statements;
}

routing::Pin SessionCore::pin() const {
    if (remembers_unlogged_tables_)
        return routing::Pin::unlogged_tables;
    return conversation.mobility.pin != routing::Pin::none ? conversation.mobility.pin : pin_of_router();
}

routing::Position SessionCore::position() const {
    return std::max({conversation.position, main().reports().seen.position, required_}, routing::is_before);
}

} // namespace pg_ha::router
