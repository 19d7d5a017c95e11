// SPDX-License-Identifier: PostgreSQL
#include "pool_client.hpp"

namespace pg_ha::router {

namespace {

// They take about a second, in which this router and others close idle backends. Refusals do not count while
// the pool has a busy or exiting backend, which will make room.
constexpr int refused_logins_max = 6;

} // namespace

void PoolClient::begin_login(bool pool_has_backends) {
    main_is_borrowed_ = false;
    pool_has_backends_ = pool_has_backends;
}

void PoolClient::take_borrowed() {
    main_is_borrowed_ = true;
    core_.note_acceptance();
    if (!core_.has_logged_in())
        return core_.main().check_login();
    const bool has_moved = note_server();
    if ((!has_moved && !recovery_.has_lost_transaction()) || core_.has_ended())
        return;
    core_.counters().sessions_moved++;
    std::string resume;
    routing::encode_message(resume, recovery_.resume_request(true));
    core_.attach(core_.main(), replayer_.state(), {.needs_unnamed = false, .resume = resume});
}

bool PoolClient::note_server() {
    const bool is_elsewhere = server_start_ != core_.main().reports().admitted.server_start;
    server_start_ = core_.main().reports().admitted.server_start;
    needs_new_backend_ = false;
    if (is_elsewhere && core_.has_logged_in())
        replayer_.yield_next_request();
    if (is_elsewhere)
        lose_unlogged_tables();
    return core_.take_lost_backend() || is_elsewhere;
}

void PoolClient::lose_unlogged_tables() {
    if (!core_.remembers_unlogged_tables() || core_.has_ended())
        return;
    const routing::PinText &pin = routing::text_of(core_.pin());
    core_.note_lost_guard();
    core_.end(pin.code, cannot_move(pin.reason));
}

std::uint64_t PoolClient::pinned_to() const {
    if (core_.has_ended() || core_.pin() != routing::Pin::unlogged_tables)
        return 0;
    // The server lists these sessions with the backends that they hold.
    if (core_.conversation().mobility().keeps_backend || core_.pin_of_router() != routing::Pin::none ||
        core_.conversation().holds_transaction_locks())
        return 0;
    return server_start_;
}

bool PoolClient::survives(const Error &error, bool backend_was_logged_in) {
    if (error.sqlstate == "HA011" || recovery_.has_ticket())
        return false;
    if (backend_was_logged_in) {
        // An earlier client may have caused the failure, so only a new backend's refusal is final.
        if (main_is_borrowed_)
            needs_new_backend_ = !error.sqlstate.starts_with("57");
        return main_is_borrowed_;
    }
    if (core_.has_logged_in())
        return pool_has_backends_ && !needs_new_backend_;
    if (error.sqlstate != "53300" || !core_.identity().authentication().can_repeat())
        return false;
    refused_logins_ += pool_has_backends_ ? 0 : 1;
    return pool_has_backends_ || refused_logins_ <= refused_logins_max;
}

} // namespace pg_ha::router
