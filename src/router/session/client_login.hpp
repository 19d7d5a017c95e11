// SPDX-License-Identifier: PostgreSQL
//
// The client's own login: through its first backend, or in a pool without a new one. The client sees nothing of an
// attempt that fails and can be repeated.
//
// A login without a new backend repeats one that a server has accepted. It needs a backend's confirmation that the
// rules are still the same, and the client's proof of the same password.
#pragma once

#include "session_core.hpp"

namespace pg_ha::router {

// A login that a server has accepted, and all that its client was told.
struct Admission {
    std::uint64_t fingerprint = 0;
    std::shared_ptr<const Verifier> verifier{};
    std::string cluster{};
    std::string messages{};
    SessionState state{};
    routing::Mobility mobility{};
    Digest sharing_key{};

    // The server's answer has differed, or a client's password. The next login goes to the server, and into its log.
    bool is_withdrawn = false;
};

class ClientLogin {
public:
    explicit ClientLogin(SessionCore &core) : core_(core) {}

    void take_from_client(const Piece &piece);

    // A full standby may have the fewest sessions of this router, and would then refuse all logins of the read port.
    void note_alternative(bool exists) { has_alternative_ = exists; }
    [[nodiscard]] bool goes_elsewhere(const Error &error) const {
        return has_alternative_ && error.sqlstate == "53300" && core_.identity().authentication().can_repeat();
    }

    // The events of the main backend.
    void backend_logged_in();
    void backend_confirmed(const routing::Admitted &now);
    void backend_refused(const Piece &piece);
    void backend_lost();

    // Returns what later clients can repeat of this login, or null.
    std::shared_ptr<Admission> take_admission() { return std::move(new_admission_); }

    // The session then wants to borrow a backend with the admission's sharing key. After a failure, it logs in itself.
    [[nodiscard]] bool may_repeat() const;
    void repeat(std::shared_ptr<Admission> admission, Channel client_channel);
    [[nodiscard]] const Admission *repeated_admission() const {
        return repeated_ ? repeated_->admission.get() : nullptr;
    }
    [[nodiscard]] bool waits_for_proof() const {
        return repeated_ && core_.identity().authentication().awaits_client();
    }

    // When it takes too long: the server must confirm the login again, or the session logs in itself.
    void time_out_repetition();

    [[nodiscard]] bool is_superuser() const { return is_superuser_; }

private:
    struct Repetition {
        std::shared_ptr<Admission> admission;
        Channel client_channel;
        bool has_begun = false;
        bool is_confirmed = false;
    };

    void withdraw_admission();
    void continue_repetition();
    void admit(std::string_view messages, LoginResult result);

    SessionCore &core_;
    std::unique_ptr<Repetition> repeated_;
    std::shared_ptr<Admission> new_admission_;
    bool has_alternative_ = false;
    bool has_timed_out_ = false;
    bool is_superuser_ = false;
};

} // namespace pg_ha::router
