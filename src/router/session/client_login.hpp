// SPDX-License-Identifier: PostgreSQL
//
// The client's own login: through its first backend, or in a pool as a RepeatedLogin. The client sees nothing of an
// attempt that fails and can be repeated.
#pragma once

#include "repeated_login.hpp"
#include "session_core.hpp"

namespace pg_ha::router {

class ClientLogin {
public:
    explicit ClientLogin(SessionCore &core) : core_(core) {}

    void take_from_client(const Piece &piece);

    // The events of the main backend.
    void backend_logged_in();
    void backend_confirmed();
    void backend_refused(const Piece &piece);
    void backend_lost();

    // Returns what later clients can repeat of this login, or null.
    std::shared_ptr<Admission> take_admission() { return std::move(new_admission_); }

    // The session then wants to borrow a backend with the admission's sharing key. After a failure, it logs in itself.
    [[nodiscard]] bool may_repeat() const;
    void repeat(std::shared_ptr<Admission> admission, Channel client_channel);
    [[nodiscard]] const Admission *repeated_admission() const { return repeated_ ? &repeated_->admission() : nullptr; }
    [[nodiscard]] bool waits_for_proof() const;

    // When it takes too long: the server must confirm the login again, or the session logs in itself.
    void time_out_repetition();

    [[nodiscard]] bool is_superuser() const { return is_superuser_; }

private:
    void continue_repetition();
    void admit(std::string_view messages, LoginResult result);

    SessionCore &core_;
    std::unique_ptr<RepeatedLogin> repeated_;
    std::shared_ptr<Admission> new_admission_;
    bool has_timed_out_ = false;
    bool is_superuser_ = false;
};

} // namespace pg_ha::router
