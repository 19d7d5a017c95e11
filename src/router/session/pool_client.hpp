// SPDX-License-Identifier: PostgreSQL
//
// What a session in a pool does with a borrowed backend, and which failures it survives by trying another. Every
// backend begins as some session's own, so the pool needs no credentials.
#pragma once

#include "recovery.hpp"

namespace pg_ha::router {

class PoolClient {
public:
    PoolClient(SessionCore &core, Replayer &replayer, Recovery &recovery)
        : core_(core), replayer_(replayer), recovery_(recovery) {}

    // Before each login of a main backend. With other backends to wait for, a refusal does not end the session.
    void begin_login(bool pool_has_backends);

    // The session has a main backend from the pool.
    void take_borrowed();

    // For each main backend that has logged in or is borrowed. Returns true if the session has moved.
    bool note_server();

    // The session's last server is no longer the primary. It ends if it has used an unlogged table there.
    void lose_unlogged_tables();

    // For a failed login or attach. Returns false if the rules of any session apply.
    bool survives(const Error &error, bool backend_was_logged_in);

    // True if a borrowed backend has refused the session's state, so the session must log in itself.
    [[nodiscard]] bool needs_new_backend() const { return needs_new_backend_; }

    // Returns the start of the server to which the session is pinned although it shares backends, or 0.
    [[nodiscard]] std::uint64_t pinned_to() const;

private:
    SessionCore &core_;
    Replayer &replayer_;
    Recovery &recovery_;

    // The session resumes on its next backend if that server has another start.
    std::uint64_t server_start_ = 0;

    bool main_is_borrowed_ = false;
    bool needs_new_backend_ = false;
    bool pool_has_backends_ = false;
    int refused_logins_ = 0;
};

} // namespace pg_ha::router
